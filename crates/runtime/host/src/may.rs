//! What each kind of grant for a single device permits, as text that follows "may".

use pocketmesh_api::{custody::Terms, trust::LoanTerms};
use pocketmesh_home::Size;
use pocketmesh_io::now;
use pocketmesh_types::{Credits, text::count};

pub const DENIED: &str = "not use this device, nor work for it";
pub const ALLOWED: &str = "use this device, which serves only its allow list";
pub const KEEP: &str = "use all the space that you give";
pub const KEEP_FOREVER: &str = "use all the space that you give, even without paying";
pub const TRUST: &str = "deliver results for your jobs without checks";
pub const NATIVE: &str = "run any command here as you, outside the sandbox";
pub const EXIT: &str = "reach the internet from your address";
pub const CUSTODIAN: &str = "read the jobs that you hand to it, and decide their results";
pub const FLEET: &str =
    "use this device for free, hand jobs over to it, and deliver unchecked results";

pub fn support(share: u8) -> String {
    format!("use {share}% of this device for free")
}

pub fn guest(terms: &Terms) -> String {
    let hours = terms.until.0.saturating_sub(now().0).div_ceil(3_600_000);
    format!(
        "hand jobs over for {}, with {} nano-credits of yours and {} of disk",
        count(hours, "more hour"),
        terms.budget.0 / Credits::NANO.0,
        Size(terms.disk)
    )
}

pub fn model(name: &str) -> String {
    format!("send prompts to your model {name}")
}

pub fn loan(loan: &LoanTerms) -> String {
    let mut rights = vec!["run confined native commands".to_owned()];
    rights.extend(loan.folders.iter().map(|folder| format!("read {folder}")));
    rights.extend(loan.network.then(|| "use the network".into()));
    rights.extend(loan.gpu.then(|| "use the GPU".into()));
    rights.join(", ")
}
