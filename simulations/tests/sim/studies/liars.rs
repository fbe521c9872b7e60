//! A coordinator that wants the update of one holder, and tells each holder what suits it.
//!
//! The checker: it never gets that holder's seed together with what takes its pair masks off.

use super::hosts::key;
use pocketmesh_study::{
    masks::{self, Advert, Advertised, Breach, ByHolder, Group},
    noise::Csprng,
    sum::Sum,
};
use pocketmesh_types::{Hash, StudyId};
use pocketmesh_wire::{Key, Signer};
use std::collections::{BTreeMap, BTreeSet};

const HOLDERS: usize = 10;
const LEAST: usize = 3;
const VICTIM: usize = 0;

fn context(model: u8) -> Hash {
    masks::context(StudyId::default(), 1, &[model])
}

fn update(holder: usize) -> Sum {
    Sum(vec![1 << holder; 4])
}

fn advertise(
    model: impl Fn(usize) -> u8,
    rng: &mut Csprng,
) -> (Vec<Key>, Vec<Advertised>, Vec<Advert>) {
    let mut keys = Vec::from_iter((0..HOLDERS as u8).map(key));
    keys.sort_by_key(Key::peer);
    let states = Vec::from_iter(
        keys.iter()
            .enumerate()
            .map(|(at, key)| Advertised::new(key, context(model(at)), rng)),
    );
    let adverts = states.iter().map(|it| it.advert.clone()).collect();
    (keys, states, adverts)
}

/// All that the coordinator has after a round.
struct Loot {
    group: Group,
    answers: BTreeMap<usize, Sum>,
    revealed: BTreeMap<usize, ByHolder>,
}

type Story<'a> = &'a dyn Fn(usize) -> BTreeSet<usize>;

/// Each holder gets the envelopes of its `sharers`, and hears of its `survivors`.
fn play(sharers: Story<'_>, survivors: Story<'_>) -> Result<Loot, Breach> {
    let mut rng = Csprng::from_seed([4; 32]);
    let (keys, states, adverts) = advertise(|_| 0, &mut rng);
    let (shared, written): (Vec<_>, Vec<_>) = states
        .into_iter()
        .map(|it| it.share(adverts.clone(), LEAST, &mut rng))
        .collect::<Result<_, _>>()?;
    let mut answers = BTreeMap::new();
    let mut signatures = ByHolder::new();
    let mut confirmed = Vec::new();
    for (at, state) in shared.into_iter().enumerate() {
        let envelopes = sharers(at)
            .into_iter()
            .map(|from| (from, written[from][&at].clone()))
            .collect();
        let mut answer = update(at);
        let masked = state
            .mask(&envelopes, &mut answer)
            .inspect(|_| drop(answers.insert(at, answer)));
        if let Ok((state, signature)) = masked.and_then(|it| it.confirm(&keys[at], survivors(at))) {
            signatures.insert(at, signature);
            confirmed.push((at, state));
        }
    }
    let revealed = confirmed
        .into_iter()
        .filter_map(|(at, it)| Some((at, it.reveal(&signatures).ok()?)))
        .collect();
    Ok(Loot {
        group: Group::new(context(0), adverts, LEAST)?,
        answers,
        revealed,
    })
}

fn all(_: usize) -> BTreeSet<usize> {
    (0..HOLDERS).collect()
}

#[test]
fn a_holder_that_is_only_said_to_be_gone_keeps_its_own_mask() {
    let others = BTreeSet::from_iter(1..HOLDERS);
    let Loot {
        group,
        answers,
        revealed,
    } = play(&all, &|_| others.clone()).unwrap();
    let revealed = Vec::from_iter(revealed.into_values());
    let mut sum = Sum(vec![0; 4]);
    others.iter().for_each(|it| sum.add(&answers[it]));
    assert_eq!(
        group.unmask(sum.clone(), &all(0), &others, &revealed),
        Ok(Sum(vec![1022; 4]))
    );
    // With the victim's answer, all pair masks cancel. Only its own is left.
    sum.add(&answers[&VICTIM]);
    assert_eq!(
        group.unmask(sum.clone(), &all(0), &all(0), &revealed),
        Err(Breach::Wrong)
    );
    assert!(
        group
            .unmask(sum, &others, &others, &revealed)
            .unwrap()
            .0
            .iter()
            .all(|it| it.unsigned_abs() > 1 << 40)
    );
}

#[test]
fn of_two_stories_at_most_one_brings_any_share() {
    for split in 0..=HOLDERS {
        let loot = play(&all, &|at| (usize::from(at >= split)..HOLDERS).collect()).unwrap();
        let believers = match split {
            ..=3 => split.max(1)..HOLDERS,
            7.. => 0..split,
            _ => 0..0,
        };
        assert!(loot.revealed.into_keys().eq(believers), "{split}");
    }
}

#[test]
fn a_holder_cannot_be_left_with_few_others() {
    for few in 1..HOLDERS {
        let loot = play(
            &|at| (0..if at == VICTIM { few } else { HOLDERS }).collect(),
            &all,
        )
        .unwrap();
        assert_eq!(loot.answers.contains_key(&VICTIM), few >= 7);
        assert_eq!(
            play(&all, &|_| (0..few).collect())
                .unwrap()
                .revealed
                .is_empty(),
            few < 7
        );
    }
}

#[test]
fn holders_with_different_models_send_nothing() {
    let mut rng = Csprng::from_seed([5; 32]);
    let (_, states, adverts) = advertise(|at| (at == VICTIM).into(), &mut rng);
    for state in states {
        assert_eq!(
            state.share(adverts.clone(), LEAST, &mut rng).err(),
            Some(Breach::Disagreement)
        );
    }
    for (copies, breach) in [(1, Breach::TooFew), (HOLDERS, Breach::Disagreement)] {
        let victim = Advertised::new(&key(0), context(1), &mut rng);
        let alone = vec![victim.advert.clone(); copies];
        assert_eq!(victim.share(alone, LEAST, &mut rng).err(), Some(breach));
    }
}
