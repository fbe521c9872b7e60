//! `study`: the messages between a holder and its coordinator.

use crate::targets::{streams, vectors};
use pocketmesh_study::{
    Invitation,
    masks::{Advert, ByHolder, Group},
    message::{Call, FRAMING, Hello},
    terms::Terms,
};
use pocketmesh_types::{Bytes, Hash};
use std::collections::BTreeSet;

/// The context of a round for which nobody has signed anything.
const OTHER_ROUND: Hash = Hash([9; 32]);

/// The input is read as each kind of message, and as the text of an invitation.
pub fn run(bytes: &[u8]) {
    if let Ok(invitation) = Invitation::try_from(String::from_utf8_lossy(bytes).into_owned()) {
        let code = String::from(invitation.clone());
        assert_eq!(Invitation::try_from(code).ok(), Some(invitation));
    }
    streams::block_on(async {
        streams::receive::<Hello>(bytes, FRAMING).await;
        streams::receive::<ByHolder>(bytes, FRAMING).await;
        streams::receive::<BTreeSet<usize>>(bytes, FRAMING).await;
        streams::receive::<Bytes>(bytes, FRAMING).await;
        if let Some(Call::Terms(text)) = streams::receive(bytes, FRAMING).await {
            // Most are refused, but none may cause a panic.
            let _ = Terms::parse(&text);
        }
        if let Some(advert) = streams::receive::<Advert>(bytes, FRAMING).await {
            assert!(!advert.is_for(OTHER_ROUND), "an advert holds for one round");
        }
        if let Some(adverts) = streams::receive(bytes, FRAMING).await {
            assert!(
                Group::new(OTHER_ROUND, adverts, 3).is_err(),
                "a group needs signed adverts"
            );
        }
    });
}

/// An invitation, and every message of a masked round.
pub fn seeds() -> Vec<Vec<u8>> {
    vectors::frames_of("study")
}
