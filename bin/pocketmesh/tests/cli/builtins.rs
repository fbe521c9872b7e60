//! The programs in the binary.

use crate::lone::LoneDaemon;
use crate::program::{Place, assert_contains, guest, list, names, text_of, typed};
use pocketmesh_api::builtin::{LIST_PROGRAMS, Runtime, versions_of};
use pocketmesh_api::{Builtin, Client, submit::COMPILE_PROGRAMS};
use pocketmesh_home::Home;
use pocketmesh_types::Output;
use std::path::Path;

#[test]
fn each_has_the_hash_and_the_length_that_are_listed() {
    for builtin in Builtin::all() {
        let Output { id, len } = Output::of(&builtin.to_vec());
        assert_eq!((id, len), (builtin.id(), builtin.size()));
    }
}

#[tokio::test]
async fn command_and_daemon_list_every_guest() {
    let place = Place::new();
    let table = place.ok(&["programs"]);
    let files = names(Path::new(&guest("noop")).parent().unwrap());
    for name in files.iter().filter_map(|file| file.strip_suffix(".wasm")) {
        assert_contains(&table, &format!("builtin:{name} "));
    }
    let listed = place.run(&["programs", "--json"]).json();
    let _daemon = LoneDaemon::start(&place);
    let client = Client::new(Home::socket_of(&place.home()), place.home());
    let served = client.call(LIST_PROGRAMS, ()).await.unwrap();
    assert_eq!(serde_json::json!(served), listed);
    let named = serde_json::from_value(serde_json::json!({ "program": Builtin::Noop.id() }));
    client
        .call(COMPILE_PROGRAMS, &named.unwrap())
        .await
        .expect("it needs no upload");

    let first = &list(&listed)[0];
    place.ok(&[
        "deny",
        "add",
        &format!("builtin:{}", text_of(&first["name"])),
    ]);
    assert_contains(&place.ok(&["deny", "list"]), &text_of(&first["id"]));
}

#[test]
fn a_name_that_is_no_webassembly_leads_to_the_right_command() {
    let place = Place::new();
    place.file("job.sh", "#!/bin/sh\n");
    for (line, next) in [
        ("run grep", "run --native"),
        ("run /bin/sh", "run --native"),
        ("exec job.sh", "run --native"),
        ("run python3", "run task.py"),
        ("run wordcount", "builtin:wordcount"),
        ("run builtin:grep", "pocketmesh programs"),
    ] {
        let path = ("PATH", "/usr/bin:/bin");
        place.run_with(path, &typed(line, &[])).fails(2, &[next]);
    }
}

#[test]
fn a_program_is_compiled_ahead_of_its_first_task() {
    let place = Place::new();
    let compile = |cache: &Path, name| {
        let cache = ("XDG_CACHE_HOME", cache.to_str().unwrap());
        place.run_with(cache, &["-q", "programs", "--compile", name])
    };
    let cache = place.path("cache");
    compile(&cache, "builtin:noop").succeeds();
    assert_eq!(names(&cache.join("pocketmesh/compiled")).len(), 1);
    compile(&cache, "nope").fails(2, &["pocketmesh programs"]);

    let no_folder = place.file("file", "");
    compile(Path::new(&no_folder), "noop").fails(1, &["cannot keep compiled programs"]);
}

#[test]
fn a_runtime_that_an_earlier_release_has_listed_is_removed_by_its_name() {
    let place = Place::new();
    place.ok(&["init"]);
    for runtime in Runtime::all() {
        let former = versions_of(Builtin::Python(runtime).id())[0].to_string();
        let name = format!("builtin:{}", Builtin::Python(runtime).name());
        assert_contains(&place.ok(&["deny", "add", &former]), &former);
        assert_eq!(place.ok(&["deny", "rm", &name]), "");
    }
}
