//! The committed OpenAPI document is the one that the daemon generates.

use crate::fake::Running;
use serde_json::Value;
use std::{collections::BTreeSet, env, fs};

pub async fn served(running: &Running) -> Value {
    running
        .send("GET /v1/openapi.json | $HOST | $AUTH")
        .await
        .json()
}

#[tokio::test]
async fn the_committed_document_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/openapi.json");
    let generated = format!("{:#}\n", served(&Running::start()).await);
    if env::var_os("UPDATE_SNAPSHOTS").is_some() {
        fs::write(path, &generated).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == generated,
        "openapi.json is out of date: run this test with UPDATE_SNAPSHOTS=1"
    );
}

#[tokio::test]
async fn every_handler_reads_exactly_the_parameters_of_its_path() {
    let document = served(&Running::start()).await;
    for (path, methods) in document["paths"].as_object().unwrap() {
        let named: BTreeSet<&str> = path.split(['{', '}']).skip(1).step_by(2).collect();
        for operation in methods.as_object().unwrap().values() {
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let read = parameters
                .filter(|parameter| parameter["in"] == "path")
                .filter_map(|parameter| parameter["name"].as_str());
            assert_eq!(named, read.collect(), "{path}");
        }
    }
}
