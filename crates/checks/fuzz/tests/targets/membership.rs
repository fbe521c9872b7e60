//! `membership`: invitations, passes, and the statements of a closed mesh.

use crate::targets::noise;
use pocketmesh_protocol::membership::{MemberList, Members};
use pocketmesh_types::{Hash, PeerId, UnixTime};
use pocketmesh_wire::{
    Key, Signer, Strict,
    invitation::{Invitation, Right, Terms, Ticket},
    membership::{Fact, Pass, Statement},
};
use std::sync::LazyLock;

/// The key of the mesh, and three others that serve as devices and as tickets.
static KEYS: LazyLock<[Key; 4]> =
    LazyLock::new(|| [0, 1, 2, 3].map(|it| Key::from_seed(&[it; 32])));
/// Each costs a signature, and several checks of one.
const STATEMENTS_MAX: usize = 24;

/// The first byte selects what the rest is: an invitation, a pass, or the choices for statements.
pub fn run(bytes: &[u8]) {
    match bytes {
        [0, text @ ..] => take_invitation(&String::from_utf8_lossy(text)),
        [1, pass @ ..] => {
            if let Some(decoded) = Pass::decode(pass) {
                assert_eq!(decoded.encode(), pass, "a pass has one encoding");
                check(&roll_of(&decoded.statements));
            }
        }
        [_, choices @ ..] => {
            let choices = choices.as_chunks().0.iter().take(STATEMENTS_MAX);
            check(&roll_of(&Vec::from_iter(choices.map(statement))));
        }
        [] => {}
    }
}

fn mesh() -> PeerId {
    KEYS[0].peer()
}

fn take_invitation(text: &str) {
    let Ok(invitation) = text.parse::<Invitation>() else {
        return;
    };
    assert!(invitation.to_string().parse() == Ok(invitation.clone()));
    if let Right::Closed(ticket) = invitation.right {
        let roll = roll_of(&ticket.pass(&KEYS[1], "device".into()).statements);
        assert!(ticket.is_genuine(&Strict) || roll.places().count() == 0);
    }
}

fn statement(&[kind, signer, ticket, peer]: &[u8; 4]) -> Statement {
    let key = |choice: u8| &KEYS[usize::from(choice) % KEYS.len()];
    let number = peer / 4;
    let (signer, secret, peer) = (key(signer), key(ticket), key(peer).peer());
    let ticket = secret.peer();
    let fact = match kind % 5 {
        0 => Fact::Office {
            peer,
            serial: number.into(),
            is_deputy: kind % 3 > 0,
        },
        1 => Fact::Invitation {
            ticket,
            owner: "ana".into(),
            devices: (number % 3).into(),
            expires: UnixTime(0),
        },
        2 => Fact::entry(&mesh(), secret, &signer.peer(), "device".into()),
        3 => Fact::Member {
            ticket,
            peer,
            name: "device".into(),
            owner: "ana".into(),
        },
        _ => Fact::Removal {
            ticket,
            peer: (number > 8).then_some(peer),
        },
    };
    Statement::sign(&mesh(), fact, signer)
}

fn roll_of(statements: &[Statement]) -> MemberList {
    let mut roll = MemberList::new(mesh());
    for statement in statements {
        // Most are rejected, which is the point.
        let _ = roll.add(statement);
    }
    roll.prune();
    roll
}

fn check(roll: &MemberList) {
    let statements = roll.statements_in(|_| true);
    let copy = roll_of(&statements);
    for statement in &statements {
        if !matches!(statement.fact, Fact::Entry { .. }) {
            let signer = statement.signer;
            assert!(
                signer == mesh() || roll.is_deputy(&signer),
                "only officers decide"
            );
            assert!(
                copy.has(statement),
                "a newcomer learns all that they have decided"
            );
        }
    }
    let members = Members::of(roll, &Default::default());
    for (peer, member) in members.iter() {
        let pass = roll.pass(&member.place).expect("a member has a pass");
        let pass = Pass::decode(&pass.encode()).expect("it is within its bounds");
        let stranger = Members::of(&roll_of(&pass.statements), &Default::default());
        assert!(
            stranger.get(peer).is_some(),
            "any peer can check a pass by itself"
        );
        assert_eq!(members.find(&member.name), Some(*peer), "names are unique");
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let terms = Terms {
        owner: "ana".into(),
        devices: 2,
        expires: UnixTime(1),
    };
    let ticket = Ticket::issue(mesh(), Hash::default(), terms, &KEYS[0], None);
    let pass = ticket.pass(&KEYS[1], "device".into());
    let invitations = [Right::Open(None), Right::Closed(ticket)].map(|right| Invitation {
        network: "lab".into(),
        addresses: vec![vec![4, 11, 0, 0, 1, 6, 15, 161].into()],
        right,
    });
    let texts = invitations.iter().map(|it| format!("\0{it}").into_bytes());
    let choices = (0..8).map(|number| [vec![2], noise(number, 3)].concat());
    let passes = [[vec![1], pass.encode()].concat()];
    texts.chain(passes).chain(choices).collect()
}
