//! Who may open connections through this device.

use crate::api::{ExitStatus, ProxyStatus};
use pocketmesh_api::Grant;
use pocketmesh_host::may;
use pocketmesh_types::text::quoted;

pub(super) fn all(exit: &ExitStatus, proxies: &[ProxyStatus]) -> Vec<Grant> {
    let mut grants = Vec::new();
    // The lists stay while the exit is off, and apply again after `exit enable`.
    let when = if exit.is_on {
        ""
    } else {
        ", once the exit is on"
    };
    let anywhere = format!("{}{when}", may::EXIT);
    if exit.is_on {
        grants.push(Grant::new("your fleet", &anywhere, "exit disable"));
    }
    for &friend in &exit.friends {
        grants.push(Grant::of_row(
            friend,
            &anywhere,
            format!("exit deny {friend}"),
        ));
    }
    for domain in &exit.domains {
        let may = format!("reach {domain}:443 from your address{when}");
        grants.push(Grant::new("any peer", may, format!("exit deny {domain}")));
    }
    for (name, port) in &exit.exposed {
        let may = format!("connect to port {port} of this device");
        let revoke = format!("exit expose {} --rm", quoted(name));
        grants.push(Grant::new("your fleet", may, revoke));
    }
    // Any other proxy ends with the command that runs it.
    grants.extend(proxies.iter().filter(|it| it.is_kept).map(of_proxy));
    grants
}

fn of_proxy(proxy: &ProxyStatus) -> Grant {
    let who = match proxy.listening.password {
        Some(_) => "local programs with the password",
        None => "all local programs",
    };
    let port = proxy.listening.port;
    let may = format!(
        "connect through {} at port {port}",
        proxy.listening.exit.short()
    );
    Grant::new(who, may, format!("proxy stop {port}"))
}
