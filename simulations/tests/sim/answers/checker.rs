//! The promises of "Can I believe an answer?" in specs/guides/sharing.md, while no two owners lie
//! together.

use super::world::{Conduct, Host, Question};

/// The promise that a question has broken.
pub fn check(question: &Question) -> Result<(), &'static str> {
    let Question { present, asked, .. } = question;
    let ensure = |holds: bool, promise| if holds { Ok(()) } else { Err(promise) };
    let Some(verdict) = &question.verdict else {
        let is_unasked = |it: &Host| {
            asked
                .iter()
                .all(|other| other.voter.owner != it.voter.owner)
        };
        return ensure(
            !present.iter().any(is_unasked),
            "a request fails only if nobody can decide",
        );
    };
    let answer = asked[verdict.answer];
    let has_other_owner = |it: &Host| it.voter.owner != answer.voter.owner;
    match verdict.check.map(|index| asked[index]) {
        Some(check) => {
            ensure(has_other_owner(&check), "a check comes from another owner")?;
            ensure(answer.conduct != Conduct::Lies, "a checked answer is right")?;
        }
        None => ensure(
            answer.voter.is_trusted || !present.iter().any(has_other_owner),
            "an answer is checked unless its host is trusted, or nobody can check it",
        )?,
    }
    for (index, holder) in asked.iter().enumerate() {
        let agrees = holder.vote().output == answer.vote().output;
        let payments = verdict.paid.iter().filter(|it| **it == index).count();
        ensure(
            payments == usize::from(agrees),
            "each host of the final answer is paid once",
        )?;
        let is_caught = holder.conduct == Conduct::Lies && answer.conduct == Conduct::Honest;
        let is_convicted = verdict.refuted.contains(&index);
        ensure(
            is_convicted == is_caught,
            "a host is convicted if, and only if, its lie is proved",
        )?;
    }
    Ok(())
}
