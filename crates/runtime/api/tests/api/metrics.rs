//! The metrics agree with the status, and with the Grafana dashboard.

use crate::rig::Running;
use serde_json::Value;
use std::collections::BTreeSet;

async fn scrape() -> String {
    let request = "GET /metrics | $HOST | Authorization: Bearer $METRICS";
    Running::start().send(request).await.body
}

fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .filter(|word| word.starts_with("pocketmesh_"))
}

#[tokio::test]
async fn metrics_have_the_numbers_of_the_status() {
    let text = scrape().await;
    for expected in [
        "pocketmesh_peers 2.0",
        "pocketmesh_service_units_total{service=\"relay\",side=\"bought\"} 7",
        "pocketmesh_tasks_executed_total 9",
        "pocketmesh_offers_not_bid_total{reason=\"price_too_low\"} 1",
    ] {
        assert!(text.lines().any(|line| line == expected), "{text}");
    }
}

#[tokio::test]
async fn the_grafana_dashboard_shows_exactly_the_metrics_that_exist() {
    let dashboard: Value = serde_json::from_str(include_str!("../../grafana.json")).unwrap();
    let dashboard = dashboard.to_string();
    let text = scrape().await;
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let served: BTreeSet<&str> = samples.flat_map(names).collect();
    assert_eq!(served, names(&dashboard).collect());
}
