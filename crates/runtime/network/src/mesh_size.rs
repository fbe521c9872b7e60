//! The size of the mesh, from what neighbours say. It is only shown to people, because nobody can
//! verify it. specs/protocol/network.md §4.

/// What one device says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Report {
    /// Those that it offers to the mesh at the moment.
    pub(crate) cores: u16,
    /// Its estimate of the number of other devices.
    pub(crate) others: u32,
}

impl Report {
    pub(crate) const BYTES: usize = 6;

    pub(crate) fn encode(self) -> Vec<u8> {
        [&self.cores.to_be_bytes()[..], &self.others.to_be_bytes()].concat()
    }

    pub(crate) fn decode([high, low, others @ ..]: [u8; Self::BYTES]) -> Self {
        Self {
            cores: u16::from_be_bytes([high, low]),
            others: u32::from_be_bytes(others),
        }
    }
}

/// The devices that are online, this one among them, and the cores that they offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MeshSize {
    pub devices: u64,
    pub cores: u64,
    /// Whether some devices have not told their cores.
    pub is_estimate: bool,
}

impl MeshSize {
    pub(crate) fn of(own: Report, neighbours: &[Report]) -> Self {
        let mut estimates = Vec::from_iter(neighbours.iter().map(|it| it.others));
        estimates.sort_unstable();
        // The lower median, so that one liar of two changes nothing.
        let median = estimates.get(estimates.len().saturating_sub(1) / 2);
        let answered = neighbours.len() as u64;
        let others = u64::from(own.others.max(median.copied().unwrap_or(0))).max(answered);
        let told: u64 = neighbours.iter().map(|it| u64::from(it.cores)).sum();
        Self {
            devices: others + 1,
            cores: u64::from(own.cores) + (told * others).checked_div(answered).unwrap_or(0),
            is_estimate: others > answered,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(own: (u16, u32), neighbours: &[(u16, u32)]) -> (u64, u64, bool) {
        let report = |&(cores, others): &(u16, u32)| Report { cores, others };
        let size = MeshSize::of(report(&own), &Vec::from_iter(neighbours.iter().map(report)));
        (size.devices, size.cores, size.is_estimate)
    }

    #[test]
    fn a_mesh_in_which_all_answer_is_counted() {
        assert_eq!(size((4, 0), &[]), (1, 4, false));
        assert_eq!(size((4, 2), &[(1, 2), (0, 2)]), (3, 5, false));
    }

    #[test]
    fn a_phone_learns_of_the_devices_that_only_its_neighbours_see() {
        assert_eq!(size((0, 2), &[(1, 50), (3, 50)]), (51, 100, true));
    }

    #[test]
    fn one_liar_of_two_adds_no_device() {
        assert_eq!(size((0, 2), &[(1, 2), (1, u32::MAX)]), (3, 2, false));
    }

    #[test]
    fn a_report_has_its_cores_first() {
        let bytes = [1, 2, 0, 0, 0, 3];
        let report = Report::decode(bytes);
        assert_eq!((report.cores, report.others), (258, 3));
        assert_eq!(report.encode(), bytes);
    }
}
