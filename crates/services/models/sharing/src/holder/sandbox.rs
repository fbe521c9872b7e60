//! Answers a question with the task that a job of the same model would have.
//! specs/protocol/models.md.

use super::Trouble;
use crate::message::{Question, Refusal};
use crate::{Host, Ran, Task, progress::Progress};
use pocketmesh_api::{Code, Split, SubmitJob};
use pocketmesh_models_api::{Model, ModelKind, Plan, Prompts};
use pocketmesh_types::{Exit, Output};
use pocketmesh_wire::task_receipt::Execution;

pub struct Sandbox<'a> {
    pub host: &'a dyn Host,
    /// The most for one task, in bytes.
    pub memory: u64,
    pub is_for_fleet: bool,
}

impl Sandbox<'_> {
    pub async fn answer(
        &self,
        model: &Model,
        question: &Question,
        progress: &Progress,
    ) -> Result<Execution, Trouble> {
        let plan = self.plan(model, question).await?;
        if plan.memory() > self.memory {
            return Err(Trouble::Refused(Refusal::Memory));
        }
        let input = question.input.clone().into_bytes();
        let job = SubmitJob {
            args: question.args(model.description.kind),
            ..plan.job(Output::of(&input))
        };
        let ran = self.run(question, job, input, progress.clone()).await?;
        progress.write(0, &ran.stdout);
        Ok(ran.execution)
    }

    /// All holders must come to the same context, because that decides where an answer is cut.
    async fn plan(&self, model: &Model, question: &Question) -> Result<Plan, Trouble> {
        let lines = question.input.lines().count() as u64;
        let mut plan = Plan::new(model, lines);
        if model.description.kind == ModelKind::Generate {
            let mut prompts = Prompts::new(model, question.defaults.as_deref());
            let mut counts = Vec::new();
            if let Some((job, input)) = prompts.counting_job(&question.input) {
                let unseen = Progress::default();
                counts = self.run(question, job, input, unseen).await?.stdout;
            }
            prompts.add(&question.input, &counts);
            plan = prompts.plan(None);
        }
        // Only tasks with equal limits share a warm-up.
        plan.split = Split::Lines(lines.next_power_of_two());
        plan.reads_ahead &= lines == 1;
        Ok(plan)
    }

    async fn run(
        &self,
        question: &Question,
        job: SubmitJob,
        input: Vec<u8>,
        progress: Progress,
    ) -> Result<Ran, Trouble> {
        let task = Task {
            job,
            input,
            is_for_fleet: self.is_for_fleet,
            on_output: Box::new(move |offset, bytes| progress.write(offset, bytes)),
        };
        let ran = self.host.run(task).await.map_err(|it| match it.code {
            Code::Busy => Trouble::Refused(Refusal::Busy),
            _ => Trouble::failed(it),
        })?;
        match ran.execution.outcome.exit {
            Exit::Code(0) => Ok(ran),
            // A bad line gets an error as its answer. Only bad defaults end the program.
            Exit::Code(_) if question.defaults.is_some() => {
                Err(Trouble::Refused(Refusal::Malformed))
            }
            exit => {
                let stderr = String::from_utf8_lossy(&ran.stderr);
                let last_line = stderr.lines().next_back().unwrap_or_default();
                Err(Trouble::failed(format!("{exit} {last_line:.200}")))
            }
        }
    }
}
