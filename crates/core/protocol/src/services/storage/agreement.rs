//! The agreement under which a locker is billed.

use crate::settlement::Agreement;
use pocketmesh_types::{AgreementId, LockerId, PeerId, Service};

pub(super) fn agreement(locker: LockerId, peer: PeerId) -> Agreement {
    Agreement {
        peer,
        service: Service::Storage,
        id: AgreementId(locker.0),
    }
}
