//! What the owner of an edge has to know about its certificates. specs/protocol/sites.md §7.

use crate::{api::EdgeCertificate, reasons, settings::Edge};
use pocketmesh_api::Finding;
use pocketmesh_io::now;
use pocketmesh_sites::CertificateState;

const DAY_MS: u64 = 24 * 3600 * 1000;

pub fn view(state: &CertificateState, settings: &Edge) -> EdgeCertificate {
    let file = || {
        settings
            .cert
            .clone()
            .unwrap_or_default()
            .display()
            .to_string()
    };
    EdgeCertificate {
        name: state.domain.as_ref().map_or_else(file, ToString::to_string),
        expires: state.expires,
    }
}

/// `None` if all is well, and during the first order.
pub fn finding(state: &CertificateState, settings: &Edge) -> Option<Finding> {
    if !state.is_overdue && state.failure.is_none() {
        return None;
    }
    let (reason, what) = match state
        .expires
        .map(|at| at.0.saturating_sub(now().0).div_ceil(DAY_MS))
    {
        None => (reasons::CERTIFICATE_MISSING, "was not issued".into()),
        Some(0) => (
            reasons::CERTIFICATE_EXPIRED,
            "has expired, so browsers refuse it".into(),
        ),
        Some(1) => (reasons::CERTIFICATE_EXPIRING, "expires within a day".into()),
        Some(days) => (
            reasons::CERTIFICATE_EXPIRING,
            format!("expires within {days} days"),
        ),
    };
    let why = String::from_iter(state.failure.iter().map(|why| format!(" ({why})")));
    let remedy = match state.domain {
        _ if state.is_limited => {
            "wait: the authority has asked for a pause, and then the edge tries again"
        }
        Some(_) => "check that the domain leads to port 80 of this device; the edge tries again",
        None => "renew it; the edge reads the file again within a minute",
    };
    let name = view(state, settings).name;
    Some(Finding::new(
        reason,
        format!("the certificate {name} {what}{why}"),
        remedy,
    ))
}
