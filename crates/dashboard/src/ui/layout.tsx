// The boxes that pages are made of.

import type { ComponentChildren as Children } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { Polled } from "../hooks";
import { Foreign, Problem } from "./text";

interface Titled {
  title: string;
  /** One or two sentences below the title. */
  about?: Children;
  /** Stands opposite the title. */
  aside?: Children;
  children?: Children;
}

/** Takes the focus when it opens, so that keyboards and screen readers start at its top. */
export function Page({ title, about, aside, children }: Titled) {
  const heading = useRef<HTMLHeadingElement>(null);
  useLayoutEffect(() => {
    document.title = `${title} · pocketmesh`;
    heading.current!.focus();
    scrollTo(0, 0);
  }, [title]);
  return (
    <>
      <header class="heading">
        <div>
          <h1 ref={heading} tabIndex={-1}>
            <Foreign text={title} />
          </h1>
          <p>{about}</p>
        </div>
        {aside}
      </header>
      {children}
    </>
  );
}

export function Card({ title, about, aside, children }: Titled) {
  return (
    <section class="card" aria-label={title}>
      <header class="heading">
        <div>
          <h2>{title}</h2>
          {about && <p>{about}</p>}
        </div>
        {aside}
      </header>
      {children}
    </section>
  );
}

/** Stands where a list will be, and says how to fill it. */
export function Empty({ title, children }: { title: string; children: Children }) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      <p>{children}</p>
    </div>
  );
}

/** One figure in a `<dl class="figures">`. */
export function Figure({ label, value, note }: { label: string; value: Children; note: string }) {
  return (
    <div>
      <dt>{label}</dt>
      <dd>
        {value}
        <small>{note}</small>
      </dd>
    </div>
  );
}

/** Shows data once it is there. If a later request fails, the last data stays. */
export function Loaded<T>({
  from,
  children,
}: {
  from: Polled<T>;
  children: (data: T) => Children;
}) {
  if (from.data !== undefined) return <>{children(from.data)}</>;
  if (from.error) return <Problem text={from.error.message} />;
  return (
    <p class="empty" aria-busy="true">
      Loading…
    </p>
  );
}
