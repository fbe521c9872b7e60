// The settings that owners change most. The daemon checks each change, and applies it at once.

import { useLayoutEffect, useRef } from "preact/hooks";
import { answer, api } from "../../api";
import { SELDOM_MS, useAction, useDaemon, usePoll } from "../../hooks";
import type { Setting } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { Problem } from "../../ui/text";
import { Admission } from "./Admission";
import { OFFERS, questionFor } from "./offers";

interface Control {
  key: string;
  label: string;
  note: string;
  /** Makes it a switch, which is on while the setting has this value. */
  onWhen?: boolean;
  /** What an empty field means, if the daemon names no default. */
  unset?: string;
  isPercent?: boolean;
}

const WHEN: Control[] = [
  {
    key: "rules.run_on_batteries",
    label: "Only while charging",
    note: "Stops when you unplug it",
    onWhen: false,
  },
  {
    key: "rules.network_wifi_only",
    label: "Only on Wi-Fi or cable",
    note: "Goes offline on mobile data",
    onWhen: true,
  },
  {
    key: "rules.run_if_user_active",
    label: "Only while I am away",
    note: "Stops when you use it",
    onWhen: false,
  },
  {
    key: "rules.battery_charge_min_pct",
    label: "Least charge",
    note: "In percent",
    unset: "any",
    isPercent: true,
  },
  { key: "rules.start_hour", label: "From hour", note: "22 to 7 is the night" },
  { key: "rules.end_hour", label: "Until hour", note: "Equal hours are the whole day" },
];

const HOW_MUCH: Control[] = [
  { key: "provide.cores", label: "Cores", note: "Tasks at the same time", unset: "half" },
  {
    key: "rules.cpu_usage_limit",
    label: "Share of each core",
    note: "In percent",
    isPercent: true,
  },
  { key: "provide.memory", label: "Memory", note: "Such as 2 GiB", unset: "a quarter" },
  { key: "rules.daily_xfer_limit", label: "Data in a day", note: "Such as 1 GiB", unset: "any" },
  { key: "provide.price", label: "Price", note: "Nano-credits per gigafuel" },
];

function offer(key: keyof typeof OFFERS, note: string): Control {
  const { label, onWhen } = OFFERS[key];
  return { key, label, note, onWhen };
}

const WHAT: Control[] = [
  offer("provide.enabled", "In the sandbox"),
  offer("provide.private", "With tasks, files and space for backups"),
  offer("provide.members", "Long tasks and all space, in a closed mesh"),
  offer("provide.relay", "Carries their traffic"),
];

export function Settings() {
  const { active } = useDaemon().status.provide;
  const config = usePoll(() => answer(api.GET("/v1/config")), SELDOM_MS, [active]);
  const list = (controls: Control[]) => (
    <Loaded from={config}>
      {({ settings }) => (
        <ul class="list">
          {controls.map((control) => (
            <Row
              control={control}
              setting={settings.find(({ key }) => key === control.key)!}
              onSaved={config.renew}
            />
          ))}
        </ul>
      )}
    </Loaded>
  );
  return (
    <>
      <div class="columns">
        <Card title="When it works">{list(WHEN)}</Card>
        <Card title="How much it gives">{list(HOW_MUCH)}</Card>
      </div>
      <Card title="What it offers">{list(WHAT)}</Card>
      {config.data && <Admission settings={config.data.settings} onChanged={config.renew} />}
      <small>
        Changes are saved at once. <code>pocketmesh config list</code> shows all settings.
      </small>
    </>
  );
}

function Row({
  control,
  setting,
  onSaved,
}: {
  control: Control;
  setting: Setting;
  onSaved: () => void;
}) {
  const { key, label, note, onWhen, unset, isPercent } = control;
  const { run, error } = useAction();
  const check = useDaemon().status.rules.checks.find((check) => `rules.${check.setting}` === key);
  const isOn = (setting.value ?? setting.default) === String(onWhen);
  const field = useRef<HTMLInputElement>(null);
  // A browser ignores the default value of a field that was edited once.
  useLayoutEffect(() => {
    if (field.current) field.current.value = setting.value ?? "";
  }, [setting.value]);

  function save(typed: string) {
    const body = { key, value: (isPercent ? typed.replace(/\s*%$/, "") : typed) || null };
    const question = questionFor(body);
    if (!question || confirm(question)) run(() => api.POST("/v1/config", { body }).then(onSaved));
  }

  return (
    <li>
      <label for={key}>
        {label}
        <small>
          {note}
          {check && ` · now: ${check.now ?? "no sensor"}`}
        </small>
      </label>
      {onWhen === undefined ? (
        <input
          id={key}
          class="short"
          ref={field}
          placeholder={setting.default ?? unset}
          aria-invalid={Boolean(error)}
          onChange={(event) => save(event.currentTarget.value.trim())}
        />
      ) : (
        <button
          id={key}
          role="switch"
          aria-checked={isOn}
          onClick={() => save(String(isOn ? !onWhen : onWhen))}
        />
      )}
      <Problem text={error?.message} />
    </li>
  );
}
