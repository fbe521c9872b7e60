//! The table `[support]` of the configuration. specs/protocol/support.md §1.

use pocketmesh_protocol::support::{Support, WHOLE};
use serde::Deserialize;
use std::collections::BTreeSet;

/// Its key for [`Home::change_setting`](crate::Home::change_setting).
pub(super) const KEY: &str = "support.projects";

/// The projects to which the device gives.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Supported {
    pub projects: Vec<Support>,
}

impl Supported {
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let names = BTreeSet::from_iter(self.projects.iter().map(|it| it.project));
        if names.len() < self.projects.len() {
            Err("support.projects: name each project once")
        } else if self.projects.iter().any(|it| it.share == 0) {
            Err("support.projects: use shares of 1 to 100, or remove the project")
        } else if self.total() > u32::from(WHOLE) {
            Err("support.projects: all shares together may be 100 at most")
        } else {
            Ok(())
        }
    }

    /// The sum of all shares, in percent.
    pub fn total(&self) -> u32 {
        self.projects.iter().map(|it| u32::from(it.share)).sum()
    }

    /// The list as the value of a setting. `None` if it is empty.
    pub(super) fn value(&self) -> Option<String> {
        let entries = self.projects.iter().map(|it| {
            format!(
                "  {{ project = \"{}\", share = {}, long_tasks = {} }},\n",
                it.project, it.share, it.long_tasks
            )
        });
        (!self.projects.is_empty()).then(|| format!("[\n{}]", entries.collect::<String>()))
    }
}

#[cfg(test)]
mod tests {
    use crate::{EditError, tests::fresh};
    use pocketmesh_protocol::support::Support;
    use pocketmesh_types::PeerId;
    use std::fs;

    const ME: PeerId = PeerId([0; 32]);

    fn support(number: u8, share: u8) -> Support {
        Support {
            project: PeerId([number; 32]),
            share,
            long_tasks: number == 1,
        }
    }

    #[test]
    fn shares_are_replaced_and_ended_and_never_exceed_the_whole() {
        let (_dir, mut home) = fresh();
        let template = home.config_text().expect("read");
        for (number, share) in [(1, 70), (2, 30), (1, 60)] {
            home.set_support(support(number, share)).expect("set");
        }
        let refused = home.set_support(support(3, 11));
        assert!(matches!(
            refused,
            Err(EditError::ShareTooLarge { left: 10 })
        ));
        assert_eq!(home.admission(ME).support, [support(2, 30), support(1, 60)]);
        for number in [1, 2] {
            home.set_support(support(number, 0)).expect("ended");
        }
        assert_eq!(home.config_text().expect("read"), template);
    }

    #[test]
    fn a_device_on_a_chain_gives_nothing_and_can_still_end_its_support() {
        let (_dir, mut home) = fresh();
        home.set_support(support(1, 70)).expect("set");
        fs::create_dir(home.dir().join("chain")).expect("made");
        fs::write(home.dir().join("chain/settings.toml"), "").expect("written");
        assert_eq!(home.admission(ME).support, []);
        let refused = home.set_support(support(2, 10));
        assert!(matches!(refused, Err(EditError::SupportOnChain)));
        home.set_support(support(1, 0)).expect("ended");
    }
}
