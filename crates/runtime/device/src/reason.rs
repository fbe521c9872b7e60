//! Why a device does not work for others.

use pocketmesh_types::NoBidReason;

/// Why a device does not work for others. If several reasons hold, the owner is shown the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The owner has said `provide never`.
    Never,
    DailyLimit,
    Metered,
    /// The network must not be metered, and no sensor says whether it is.
    NetworkUnknown,
    BatteryHot,
    CpuHot,
    OnBattery,
    /// The device must be plugged in, and no sensor says whether it is.
    PowerUnknown,
    BatteryLow,
    Hours,
    ExclusiveApp,
    UserActive,
    NeverIdle,
    CpuBusy,
    MemoryPressure,
    /// The owner has said `provide finish`. It comes last, because only it lets tasks go on.
    Finish,
}

impl Reason {
    /// All reasons.
    pub const ALL: [Self; 16] = [
        Self::Never,
        Self::DailyLimit,
        Self::Metered,
        Self::NetworkUnknown,
        Self::BatteryHot,
        Self::CpuHot,
        Self::OnBattery,
        Self::PowerUnknown,
        Self::BatteryLow,
        Self::Hours,
        Self::ExclusiveApp,
        Self::UserActive,
        Self::NeverIdle,
        Self::CpuBusy,
        Self::MemoryPressure,
        Self::Finish,
    ];

    /// What other peers are told. They must not learn whether the owner is present, or what the
    /// owner does.
    pub fn disclosed(self) -> NoBidReason {
        match self {
            Self::OnBattery => NoBidReason::OnBattery,
            Self::Hours => NoBidReason::Hours,
            _ => NoBidReason::Paused,
        }
    }

    /// The name that scripts rely on.
    pub fn name(self) -> &'static str {
        match self {
            Self::Never => "never",
            Self::DailyLimit => "daily_limit",
            Self::Metered => "metered",
            Self::NetworkUnknown => "network_unknown",
            Self::BatteryHot => "battery_hot",
            Self::CpuHot => "cpu_hot",
            Self::OnBattery => "on_battery",
            Self::PowerUnknown => "power_unknown",
            Self::BatteryLow => "battery_low",
            Self::Hours => "hours",
            Self::ExclusiveApp => "exclusive_app",
            Self::UserActive => "user_active",
            Self::NeverIdle => "never_idle",
            Self::CpuBusy => "cpu_busy",
            Self::MemoryPressure => "memory_pressure",
            Self::Finish => "finish",
        }
    }

    /// Whether even an idle connection would cost the owner too much.
    pub(crate) fn forbids_traffic(self) -> bool {
        matches!(
            self,
            Self::DailyLimit | Self::Metered | Self::NetworkUnknown
        )
    }

    /// Whether it holds despite `provide always`, which must not ruin a battery or a data plan.
    pub(crate) fn always_holds(self) -> bool {
        matches!(self, Self::DailyLimit | Self::BatteryHot | Self::CpuHot)
    }
}
