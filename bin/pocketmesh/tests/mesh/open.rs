//! `open`, and the files that lead other tools to a daemon's port.

use crate::rig::Testnet;
use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt};

fn read(net: &Testnet, name: &str) -> String {
    let text = fs::read_to_string(net.home(0).join(name)).unwrap_or_default();
    text.trim().to_owned()
}

#[test]
fn the_browser_gets_its_link_in_a_private_file() {
    let net = Testnet::start(2);
    let page = net.home(0).join("login.html");
    let browser = net.dir().join("browser");
    fs::write(
        &browser,
        "#!/bin/sh\necho \"$@\" > \"$0.new\"; mv \"$0.new\" \"$0.args\"\n",
    )
    .unwrap();
    fs::set_permissions(&browser, fs::Permissions::from_mode(0o700)).unwrap();
    let output = net.command(0, &["open"]).env("BROWSER", &browser).output();
    assert!(output.unwrap().status.success());
    let args = browser.with_extension("args");
    net.wait_until("the browser has started", || args.exists());
    assert_eq!(
        fs::read_to_string(args).unwrap().trim(),
        page.to_str().unwrap()
    );
    assert_eq!(
        fs::metadata(page).unwrap().permissions().mode() & 0o777,
        0o600
    );
    assert!(read(&net, "login.html").contains("/#login="));
}

#[test]
fn a_link_leads_to_the_port_and_a_restart_changes_the_token() {
    let net = Testnet::start(2);
    let link = String::from_utf8(net.ok(0, &["open", "--no-browser"]).stdout).unwrap();
    assert!(link.starts_with(&format!("{}/#login=", read(&net, "api.url"))));
    for name in ["api.token", "metrics.token"] {
        let file = fs::metadata(net.home(0).join(name)).unwrap();
        assert_eq!(file.permissions().mode() & 0o777, 0o600);
        assert!(!link.contains(&read(&net, name)));
    }

    let api_token = read(&net, "api.token");
    let metrics_token = read(&net, "metrics.token");
    net.kill(0);
    let daemon = net.restart_beside(0, 1);
    assert_ne!(read(&net, "api.token"), api_token);
    assert_eq!(read(&net, "metrics.token"), metrics_token);
    drop(daemon);

    // Somebody else takes the configured port. The daemon runs, and sends nobody there.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let setting = format!("port = {}", taken.local_addr().unwrap().port());
    let config = read(&net, "config.toml").replace("# port = 0", &setting);
    fs::write(net.home(0).join("config.toml"), config).unwrap();
    let _daemon = net.restart_beside(0, 1);
    assert!(
        net.fails(0, 2, &["open", "--no-browser"])
            .contains("api.port")
    );
    assert_eq!(read(&net, "api.url"), "");
}
