// State that follows the daemon or the window.

import { createContext, type RefObject } from "preact";
import { useContext, useEffect, useLayoutEffect, useState } from "preact/hooks";
import type { Status } from "./schema";

/** How long to wait between requests, for things that change all the time and for others. */
export const OFTEN_MS = 1000;
export const SELDOM_MS = 5000;

/** The last good answer, and the failure of the last request if it failed. */
export interface Polled<T> {
  data?: T;
  error?: Error;
}

/**
 * Loads a value again and again, and at once on `renew` or when one of `inputs` changes. The pause
 * begins after the answer, so requests never pile up in a busy daemon. A hidden tab asks nothing.
 */
export function usePoll<T>(
  load: () => Promise<T>,
  pauseMs: number,
  inputs: unknown[] = [],
): Polled<T> & { renew: () => void } {
  const [renewals, setRenewals] = useState(0);
  const [state, setState] = useState<Polled<T>>({});
  useEffect(() => {
    let isCurrent = true;
    async function poll() {
      if (!isCurrent) return;
      const next = await load().then(
        (data) => ({ data }),
        (error: Error) => ({ error }),
      );
      if (!isCurrent) return;
      setState(({ data }) => ({ data, ...next }));
      // Browsers hold animation frames back while a tab is hidden.
      if (pauseMs < Infinity) setTimeout(() => requestAnimationFrame(poll), pauseMs);
    }
    poll();
    return () => {
      isCurrent = false;
    };
  }, [pauseMs, renewals, ...inputs]);
  return { ...state, renew: () => setRenewals((renewals) => renewals + 1) };
}

/** Runs what a person asked for, one action at a time, and keeps its failure for display. */
export function useAction() {
  const [state, setState] = useState<{ isBusy?: boolean; error?: Error }>({});
  async function run(action: () => Promise<unknown>) {
    if (state.isBusy) return;
    setState({ isBusy: true });
    setState(
      await action().then(
        () => ({}),
        (error: Error) => ({ error }),
      ),
    );
  }
  return { ...state, run };
}

/** What every page knows about this device. `App` provides it. */
export const Daemon = createContext<{ status: Status }>(null!);
export const useDaemon = () => useContext(Daemon);

/** The parts of the address after `#/`. */
export function useRoute(): string[] {
  const [hash, setHash] = useState(location.hash);
  useLayoutEffect(() => {
    const update = () => setHash(location.hash);
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return hash.split("/").slice(1);
}

/** State that the browser's Back and Forward step through, without a change of the address. */
export function useHistoryState<T>(key: string, first: T): [T, (value: T) => void] {
  const read = (): T | undefined => history.state?.[key];
  const [value, setValue] = useState(read() ?? first);
  useEffect(() => {
    const update = () => setValue(read() ?? first);
    addEventListener("popstate", update);
    return () => removeEventListener("popstate", update);
  }, [key]);
  function push(value: T) {
    history.pushState({ ...history.state, [key]: value }, "");
    setValue(value);
  }
  return [value, push];
}

/** The width of an element in pixels; 0 until it is laid out. */
export function useWidth(element: RefObject<Element | null>): number {
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry!.contentRect.width));
    observer.observe(element.current!);
    return () => observer.disconnect();
  }, []);
  return width;
}

/** Looks up colours of the theme for a canvas. Returns a new function when the theme changes. */
export function usePalette(): (name: string) => string {
  const [palette, setPalette] = useState(readPalette);
  useEffect(() => {
    const dark = matchMedia("(prefers-color-scheme: dark)");
    const update = () => setPalette(readPalette);
    dark.addEventListener("change", update);
    return () => dark.removeEventListener("change", update);
  }, []);
  return palette;
}

function readPalette() {
  const style = getComputedStyle(document.documentElement);
  return (name: string) => style.getPropertyValue(`--${name}`);
}
