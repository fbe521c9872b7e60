//! Metrics for Prometheus. specs/protocol/api.md §8.
//!
//! Each scrape reads them from the status and the wallet. So they agree with the command line, and
//! cost nothing while nobody asks. No label names a peer or a job, so the series stay few.

use super::{Api, Gauge, Local, Operation, api::Gauges};
use crate::endpoint::{Endpoint, Output};
use crate::{Answer, Failure, Status, Wallet, status::GET_STATUS, wallet::GET_WALLET};
use axum::{
    http::{HeaderMap, header},
    response::{IntoResponse, Response},
};
use pocketmesh_types::Credits;
use prometheus_client::{
    encoding::text::encode,
    metrics::{
        counter::{ConstCounter, Counter},
        family::Family,
        gauge::ConstGauge,
        info::Info,
    },
    registry::Registry,
};
use std::sync::Arc;

pub(super) const PATH: &str = "/metrics";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

const GET_METRICS: Endpoint<(), Metrics> = Endpoint::get(PATH, "Get metrics for Prometheus");

pub(super) fn register(api: &mut Api) {
    let sources = Arc::new((api.local(), api.gauges.clone()));
    api.on(GET_METRICS, &sources, scrape);
}

async fn scrape((daemon, of_services): &(Local, Vec<Gauges>), (): ()) -> Answer<Metrics> {
    let status = daemon.call(GET_STATUS, ()).await?;
    let mut metrics = Metrics(Registry::with_prefix("pocketmesh"));
    metrics.daemon(&status);
    metrics.work(&status);
    metrics.credit(&daemon.call(GET_WALLET, ()).await?);
    for read in of_services {
        for gauge in read(daemon.clone()).await {
            match gauge {
                Gauge::Amount(name, help, value) => metrics.gauge(name, help, value),
                Gauge::Signed(name, help, value) => {
                    metrics.0.register(name, help, ConstGauge::new(value))
                }
            }
        }
    }
    Ok(metrics)
}

struct Metrics(Registry);

impl Metrics {
    fn daemon(&mut self, status: &Status) {
        let Status { jobs, storage, .. } = status;
        let version = Info::new([("version", status.version.clone())]);
        self.0.register("build", "The daemon's version", version);
        self.gauge(
            "uptime_seconds",
            "Time since the start",
            status.uptime_ms / 1000,
        );
        self.gauge("peers", "Connected peers", status.peers);
        self.gauge("jobs_active", "Own jobs under way", jobs.active);
        self.gauge("jobs_finished", "Own jobs that have ended", jobs.finished);
        self.gauge("storage_used_bytes", "Space of all blobs", storage.used);
        self.gauge(
            "storage_needed_bytes",
            "Space of pinned blobs",
            storage.needed,
        );
        self.gauge(
            "storage_quota_bytes",
            "Space allowed for blobs",
            storage.quota,
        );
        self.gauge(
            "traffic_today_bytes",
            "Sent and received today",
            status.rules.traffic_today,
        );
        self.gauge(
            "disk_full",
            "1 if the disk is full",
            status.disk_full.is_some(),
        );
    }

    fn work(&mut self, status: &Status) {
        let Status {
            provide,
            offers,
            work,
            ..
        } = status;
        self.gauge("providing", "1 if the device bids", provide.active);
        self.gauge("cores", "Cores offered to others", provide.cores);
        self.gauge("tasks_running", "Tasks running for others", provide.running);
        self.counter("tasks_executed", "Tasks run for others", work.executed);
        self.counter(
            "tasks_accepted",
            "Tasks that others accepted",
            work.accepted,
        );
        self.counter("tasks_voided", "Tasks that others voided", work.voided);
        self.counter("offers_heard", "Offers of other peers", offers.heard);
        self.counter("offers_bid", "Offers answered with a bid", offers.bid);
        self.counter("offers_won", "Bids that won a lease", offers.won);
        let not_bid = Family::<[(&str, String); 1], Counter>::default();
        for (reason, count) in &offers.not_bid {
            if let Ok(serde_json::Value::String(code)) = serde_json::to_value(reason) {
                not_bid.get_or_create(&[("reason", code)]).inc_by(*count);
            }
        }
        self.0
            .register("offers_not_bid", "Offers without a bid", not_bid);
    }

    fn credit(&mut self, wallet: &Wallet) {
        self.credits("owed_to_us_credits", "What others owe", wallet.owed_to_us);
        self.credits("owed_by_us_credits", "What we owe", wallet.owed_by_us);
        self.gauge(
            "payments_stopped",
            "1 if payments are stopped",
            wallet.stopped.is_some(),
        );
        let units = Family::<[(&str, &str); 2], Counter>::default();
        let credits = Family::<[(&str, &str); 2], Counter<f64>>::default();
        for row in &wallet.services {
            let sides = [
                ("sold", row.sold, row.earned),
                ("bought", row.bought, row.spent),
            ];
            for (side, count, amount) in sides {
                let labels = [("service", row.service.name()), ("side", side)];
                units.get_or_create(&labels).inc_by(count);
                credits.get_or_create(&labels).inc_by(whole(amount));
            }
        }
        self.0
            .register("service_units", "Units of a service that were paid", units);
        self.0
            .register("service_credits", "What was paid for a service", credits);
    }

    fn gauge(&mut self, name: &str, help: &str, value: impl Into<u64>) {
        self.0
            .register(name, help, ConstGauge::new(value.into() as f64));
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.0.register(name, help, ConstCounter::new(value));
    }

    fn credits(&mut self, name: &str, help: &str, amount: Credits) {
        self.0.register(name, help, ConstGauge::new(whole(amount)));
    }
}

/// An amount in credits, the base unit that Prometheus expects.
fn whole(Credits(atto): Credits) -> f64 {
    atto as f64 / 1e18
}

impl Output for Metrics {
    type Served = Self;

    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<String>(OPEN_METRICS);
    }

    fn respond(metrics: Self, _: &HeaderMap) -> Response {
        let mut text = String::new();
        match encode(&mut text, &metrics.0) {
            Ok(()) => ([(header::CONTENT_TYPE, OPEN_METRICS)], text).into_response(),
            Err(error) => Failure::internal(error).into_response(),
        }
    }
}
