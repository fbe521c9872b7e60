//! Why this device works for others, or does not.

use super::{CONNECT, NOTHING};
use crate::declare;

declare! {
    DISABLED = "disabled":
        "sharing is switched off in the configuration",
        "run `pocketmesh config set provide.enabled true`";
    SELF_TEST_FAILED = "self_test_failed":
        "this device computes a known task wrongly, so it runs no program",
        "install a package of a release, and report the fault with `pocketmesh doctor --report`";
    PRIVATE = "private":
        "this device works only for you and your fleet",
        "to share it, run `pocketmesh config set provide.private false`";
    NO_PEERS = "no_peers": "no peer is connected", CONNECT;
    WORKING = "working": "this device has work from others", NOTHING;
    CLOCK_WRONG = "clock_wrong":
        "this device's clock differs from those of other peers",
        "correct the clock";
    NO_OFFERS = "no_offers":
        "nobody has had work for this device lately",
        super::NOTHING;
    NEVER = "never":
        "you have switched sharing off",
        "`pocketmesh provide auto` switches sharing on again";
    DAILY_LIMIT = "daily_limit":
        "today's data is used up",
        "wait until midnight, or allow more with `pocketmesh config set rules.daily_xfer_limit \
         SIZE`";
    METERED = "metered":
        "this device is on mobile data, or another metered network",
        "connect to Wi-Fi, or allow mobile data with `pocketmesh config set \
         rules.network_wifi_only false`";
    NETWORK_UNKNOWN = "network_unknown":
        "it is unknown whether this device is on Wi-Fi",
        "on a phone, install the app Termux:API and run `pkg install termux-api`; a computer needs \
         NetworkManager; or allow mobile data with `pocketmesh config set rules.network_wifi_only \
         false`";
    BATTERY_HOT = "battery_hot":
        "the battery is too warm",
        "let it cool down to 3 °C below your limit";
    CPU_HOT = "cpu_hot": "the processor is too hot", "let it cool down to 3 °C below your limit";
    ON_BATTERY = "on_battery":
        "this device runs on its battery",
        "plug it in, or allow work on battery with `pocketmesh config set rules.run_on_batteries \
         true`";
    POWER_UNKNOWN = "power_unknown":
        "it is unknown whether this device is plugged in",
        "on a phone, install the app Termux:API and run `pkg install termux-api`; or allow work on \
         battery with `pocketmesh config set rules.run_on_batteries true`";
    BATTERY_LOW = "battery_low":
        "the battery is not charged enough",
        "let it charge, or require less with `pocketmesh config set rules.battery_charge_min_pct \
         PERCENT`";
    HOURS = "hours":
        "it is outside the hours that you have set",
        "wait, or change `start_hour`, `end_hour` or `day_prefs` with `pocketmesh config edit`";
    EXCLUSIVE_APP = "exclusive_app":
        "a program that you have named is running",
        "close it, or remove it from `exclusive_apps` with `pocketmesh config edit`";
    USER_ACTIVE = "user_active":
        "somebody is using this device",
        "leave it alone, or allow work while it is in use with `pocketmesh config set \
         rules.run_if_user_active true`";
    NEVER_IDLE = "never_idle":
        "the desktop has not reported once that this device is unused",
        "leave it alone; if that changes nothing, this desktop does not set logind's idle hint, as \
         is reported of KDE and COSMIC, and sway needs `swayidle idlehint`; then set hours \
         instead, and run `pocketmesh config set rules.run_if_user_active true`";
    CPU_BUSY = "cpu_busy":
        "other programs need the processor",
        "wait for them, or allow more with `pocketmesh config set rules.suspend_cpu_usage PERCENT`";
    MEMORY_PRESSURE = "memory_pressure":
        "this device is short of memory",
        "close some programs, or share less with `pocketmesh config set provide.memory SIZE`";
    OFTEN_KILLED = "often_killed":
        "the system keeps killing the daemon or its tasks, so this device takes only short tasks",
        "in Android's developer options, turn on \"Disable child process restrictions\"; set the \
         battery use of Termux to Unrestricted; before Android 14, see the Termux guide";
    FINISH = "finish":
        "you have told this device to finish its tasks and accept no more",
        "`pocketmesh provide auto` switches sharing on again";
}
