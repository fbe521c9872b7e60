// The settings that owners change most. The daemon checks each change, and applies it at once.

import { answer, api } from "../../api";
import { SELDOM_MS, useAction, useDaemon, usePoll } from "../../hooks";
import type { Setting } from "../../schema";
import { Card, Loaded } from "../../ui/layout";
import { Problem } from "../../ui/text";
import { Admission } from "./Admission";

interface Control {
  key: string;
  label: string;
  note: string;
  /** Makes it a switch, which is on while the setting has this value. */
  onWhen?: boolean;
  /** What an empty field means, if the daemon names no default. */
  unset?: string;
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
  { key: "rules.battery_charge_min_pct", label: "Least charge", note: "In percent", unset: "any" },
  { key: "rules.start_hour", label: "From hour", note: "22 to 7 is the night" },
  { key: "rules.end_hour", label: "Until hour", note: "Equal hours are the whole day" },
];

const HOW_MUCH: Control[] = [
  { key: "provide.cores", label: "Cores", note: "Tasks at the same time", unset: "half" },
  { key: "rules.cpu_usage_limit", label: "Share of each core", note: "In percent" },
  { key: "provide.memory", label: "Memory", note: "Such as 2 GiB", unset: "a quarter" },
  { key: "rules.daily_xfer_limit", label: "Data in a day", note: "Such as 1 GiB", unset: "any" },
  { key: "provide.price", label: "Price", note: "Nano-credits per gigafuel" },
  {
    key: "provide.relay",
    label: "Relay for others",
    note: "Carries their traffic",
    onWhen: true,
  },
];

export function Settings() {
  const config = usePoll(() => answer(api.GET("/v1/config")), SELDOM_MS);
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
  const { key, label, note, onWhen, unset } = control;
  const { run, error } = useAction();
  const check = useDaemon().status.rules.checks.find((check) => `rules.${check.setting}` === key);
  const isOn = (setting.value ?? setting.default) === String(onWhen);
  const save = (value: string) =>
    run(() => api.POST("/v1/config", { body: { key, value: value || null } }).then(onSaved));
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
          defaultValue={setting.value ?? ""}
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
