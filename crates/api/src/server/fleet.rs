//! Declares the requests of [`FleetControl`](crate::FleetControl).

use super::{api::Api, input::Json};
use crate::Control;

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/fleet",
        "List the fleet's members",
        async |daemon, ()| daemon.fleet().await,
    );
    api.post(
        "/v1/fleet",
        "Join or leave a fleet, or remove a member",
        async |daemon, Json(change)| daemon.change_fleet(change).await,
    );
    api.post(
        "/v1/fleet/invite",
        "Invite a device to the fleet",
        async |daemon, Json(request)| daemon.invite(request).await,
    );
}
