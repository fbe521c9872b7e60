//! The last stage of a job: results become [`finals`], and their workers are paid from its
//! [`budget`]. The payments themselves are in [`settlement`](crate::settlement).

pub mod budget;
pub mod finals;
pub(crate) mod late_costs;
