//! Thoughts stay apart from the answer, and can be switched off.

use pocketmesh_models::generate::{LanguageModel, Request, run};
use pocketmesh_models::made;
use pocketmesh_nn::inference::{Guide, Options, Thinking};
use pocketmesh_nn::{Error, gguf::Gguf};
use serde_json::{Value, json};

fn load(file: &[u8]) -> LanguageModel<'_> {
    LanguageModel::load(&Gguf::parse(file).expect("a file")).expect("a model")
}

fn lines(file: &[u8], mut request: Value) -> Vec<Value> {
    request["prompt"] = "Why?".into();
    request["temperature"] = 1.into();
    request["max_tokens"] = 100.into();
    let mut output = Vec::new();
    let input = request.to_string();
    run(
        &load(file),
        &Request::default(),
        input.as_bytes(),
        &mut output,
    )
    .expect("written");
    let lines = serde_json::Deserializer::from_slice(&output).into_iter();
    lines.map(|line| line.expect("JSON")).collect()
}

#[test]
fn thoughts_come_first_and_no_stop_word_ends_them() {
    let file = made::thinker(1);
    let mut tokens = lines(&file, json!({}));
    let last = tokens.pop().unwrap();
    let (thoughts, answer) = tokens.split_at(last["thinking_tokens"].as_u64().unwrap() as usize);
    for (key, lines) in [("thinking", thoughts), ("text", answer)] {
        let streamed = String::from_iter(lines.iter().map(|line| line[key].as_str().unwrap()));
        assert!(
            !streamed.is_empty() && !streamed.contains("think>"),
            "{last}"
        );
        assert_eq!(last[key], streamed);
    }
    let stopped = lines(&file, json!({"stop": [thoughts[0]["thinking"]]}));
    assert_eq!(stopped.last().unwrap()["thinking"], last["thinking"]);
}

#[test]
fn the_switch_works_even_if_the_template_has_none() {
    let with = made::thinker(1);
    let mut without = with.clone();
    let at = with.windows(15).position(|it| it == b"enable_thinking");
    without[at.unwrap()] = b'u';
    // One template leaves its tag out. After the other, three line ends and a tag close the thoughts.
    for (file, more) in [(with, -1), (without, 4)] {
        let [on, off] = [true, false].map(|it| lines(&file, json!({"think": it})).pop().unwrap());
        assert!(on["thinking"].is_string() && off["thinking"].is_null());
        assert_eq!(
            off["prompt_tokens"],
            on["prompt_tokens"].as_i64().unwrap() + more
        );
    }
}

/// Allows only these tokens, in their order.
struct Script(Vec<u32>);

impl Guide for Script {
    fn restrict(&mut self, last: Option<u32>, scores: &mut [f32]) -> Result<(), Error> {
        if let Some(last) = last {
            assert_eq!(self.0.remove(0), last);
        }
        scores.fill(f32::NEG_INFINITY);
        scores[self.0[0] as usize] = 1000.0;
        Ok(())
    }
}

#[test]
fn a_model_may_begin_thoughts_by_itself_and_a_guide_waits_for_their_end() {
    let file = made::thinker(1);
    let generator = load(&file).generator;
    for (script, thinks, text) in [
        ("\n<think>yes", true, "yes"),
        ("<thing>", false, "<thing>"),
        ("<thi", false, "<thi"),
        ("a <think>", false, "a <think>"),
    ] {
        let mut tokens = Vec::new();
        generator.tokenizer.encode_plain(script, &mut tokens);
        tokens.push(generator.ends[0]);
        let options = Options {
            max_tokens: 200,
            temperature: 1.0,
            top_p: 1.0,
            thinking: Thinking::Possible,
            ..Options::default()
        };
        let answer = generator.answer(vec![1], options, Some(Box::new(Script(tokens))), []);
        let steps = Vec::from_iter(answer.unwrap().map(Result::unwrap));
        assert_eq!(steps.iter().any(|step| step.thought.is_some()), thinks);
        assert_eq!(String::from_iter(steps.into_iter().map(|it| it.text)), text);
    }
}
