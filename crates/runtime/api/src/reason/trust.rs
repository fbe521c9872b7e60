//! Why trust or a loan is not in force, or falls short.

use crate::declare;

declare! {
    TRUST_SUSPENDED = "trust_suspended":
        "a device has returned a wrong result, so your trust in it is suspended, and its unchecked \
         results may be wrong",
        "`pocketmesh job rerun JOB --check-trusted` repeats a job with checks";
    CANNOT_LEND = "cannot_lend":
        "this device cannot confine tasks, so it lends nothing",
        "correct that, or run `pocketmesh lend --remove --all`; the Debian package's service needs \
         `sudo systemctl edit pocketmesh` with RestrictNamespaces=no and ProtectKernelTunables=no, \
         and for a GPU PrivateDevices=no";
    CHECKPOINTS_LAG = "checkpoints_lag":
        "a task saves checkpoints faster than they arrive here, so it repeats more than one step \
         if its device is lost",
        "save less data, or less often";
}
