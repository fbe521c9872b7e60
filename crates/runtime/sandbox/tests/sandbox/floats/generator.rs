//! Random functions that try to see the bits of a NaN, in the text format.
//!
//! General generators seldom get a NaN from arithmetic through a merge to a place that shows it.
//! Here, most inputs are NaNs with payloads, few locals are used over and over, and nothing traps.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// How often each case runs, with other inputs and along other branches.
pub const RUNS: usize = 32;
/// What one run writes: its results, the globals, and the places for its stores.
pub const RUN_BYTES: usize = 256;

const TYPES: [&str; 3] = ["f32", "f64", "v128"];
/// Halves of inputs and constants: NaNs of both widths (canonical, negative, signalling, with
/// payloads), infinities, zeros and numbers.
const WORDS: &str = "7fc00000 ffc00000 7fa00001 ffc12345 7ff80000 fff80000 7ff40002 fffabcde \
                     7ff9f00d ffffffff 7f800000 7ff00000 0 0 80000000 bf800000 40091eb8";

// In these rules, `[a|b]` is a choice and `<name>` is expanded by `Generator::symbol`. `%` is the
// type of the value, and `#` its shape: the same for a scalar, or the lanes of a vector.
const ARITHMETIC: &[&str] = &[
    "(#.[add|sub|mul|div|min|max] <%> <%>)",
    "(#.[sqrt|ceil|floor|trunc|nearest] <%>)",
];
const ANY_TYPE: &[&str] = &[
    "(#.[neg|abs] <%>)",
    "(select [|(result %)] <%> <%> <if>)",
    "(local.tee $%[a|b|c] <%>)",
    "[(call $same_% <%>)|(if (result %) <if> (then <%>) (else <%>))]",
    "(block (result %) <%> [<do>|<if> br_if 0 #.sqrt|br 0 select #.neg #.add])",
    "(block (result %) <%> ([block|loop] (param %) (result %) [|#.ceil]))",
];
const F32: &[&str] = &[
    "(f32.copysign <f32> <f32>)",
    "(f32x4.extract_lane [0|1|2|3] <v128>)",
    "(f32.demote_f64 <f64>)",
    "(f32.[reinterpret_i32|convert_i32_s|convert_i32_u] <i32>)",
];
const F64: &[&str] = &[
    "(f64.copysign <f64> <f64>)",
    "(f64x2.extract_lane [0|1] <v128>)",
    "(f64.promote_f32 <f32>)",
    "(f64.[reinterpret_i64|convert_i64_s|convert_i64_u] (i64.reinterpret_f64 <f64>))",
];
const V128: &[&str] = &[
    "(#.[pmin|pmax] <v128> <v128>)",
    "([f32x4.splat <f32>|f64x2.splat <f64>])",
    "([f32x4.replace_lane [0|1|3] <v128> <f32>|f64x2.replace_lane [0|1] <v128> <f64>])",
    "([f32x4.demote_f64x2_zero|f64x2.promote_low_f32x4] <v128>)",
    "([f32x4.convert|f64x2.convert_low]_i32x4_[s|u] <v128>)",
    "(i32x4.trunc_sat_[f32x4_[s|u]|f64x2_[s|u]_zero] <v128>)",
    "(#.[eq|ne|lt|le|gt|ge] <v128> <v128>)",
    "([v128.xor|i64x2.add|v128.bitselect <v128>] <v128> <v128>)",
    "([i8x16.shuffle 4 5 6 7 16 17 18 19 1 2 3 4 28 29 30 31 <v128>\
      |v128.load32_lane 1 (global.get $in)] <v128>)",
];
const I32: &[&str] = &[
    "(i32.[reinterpret_f32|trunc_sat_f32_[s|u]] <f32>)",
    "(i32.trunc_sat_f64_[s|u] <f64>)",
    "(f32.[eq|ne|lt|le|gt|ge] <f32> <f32>)",
    "(f64.[eq|ne|lt|le|gt|ge] <f64> <f64>)",
    "([i32x4.extract_lane 1|i8x16.bitmask] <v128>)",
];
const SET: &[&str] = &["(local.set $%[a|b|c] <%>)"];
const SHOW: &[&str] = &[
    "(%.store <out> (local.get $%[a|b|c]))",
    "([%.store <out>|global.set $%|drop] <%>)",
    "([i32.store <out> <i32>|v128.store64_lane <offset> 1 (global.get $out) <v128>])",
];
const BLOCKS: &[&str] = &[
    "(block <open> <do> <jump> <do> <close>)",
    "(if <if> (then <do> [||<jump>]) [|(else <do>)])",
    "(block <open> (block <open> <do> <jump> <do> <close>) <do> <close>)",
    "(loop <open> (local.tee $rounds (i32.add (local.get $rounds) (i32.const 1))) \
       (br_if $label0 (i32.gt_u (i32.const 12))) \
       <do> [|<jump>] <do> (br_if 0 <if>) <close>)",
    "(block <open> (try_table (catch_all <label>) <do> <throw> <do>) <do> <close>)",
    "(block (try_table (catch $plain 0) \
       (block (try_table (catch $other 0) <do> <throw> <do>)) <do>))",
    "(local.set $%a (block (result %) \
       (try_table (catch $% 0) <do> (if <if> (then (throw $% <%>)))) <%>))",
];
const JUMPS: &[&str] = &[
    "(br_if <label> <if>)",
    "(if <if> (then <do> (br <label>) [|<do>]))",
    "(block <open> (br_table <label> <label> <label> (i32.add <if> <if>)) <close>)",
    "(if <if> (then ([return|return_call $same] <results>)))",
];
const THROWS: &[&str] = &[
    "(call $throw_if <if>)",
    "(call_indirect (param i32) <if> (i32.const 0))",
    "(if <if> (then <do> [(throw $plain)|(throw_ref (global.get $exception))]))",
];

/// A command that runs `count` cases in turn, [`RUNS`] times, and writes what they show. Its memory
/// has room for 50.
pub fn module(seed: u64, count: usize) -> String {
    let mut generator = Generator {
        random: ChaCha8Rng::seed_from_u64(seed),
        ty: "",
        lanes: "",
        labels: 0,
        stores: 0,
    };
    let cases: String = (0..count).map(|case| generator.case(case)).collect();
    let calls: String = (0..count)
        .map(|case| format!("(call $show (call $case{case} (call $inputs)))"))
        .collect();
    let inputs: String = (0..4 * RUNS + 16)
        .flat_map(|_| generator.word().to_le_bytes())
        .map(|byte| format!("\\{byte:02x}"))
        .collect();
    format!(
        "(module {}
         (global $runs i32 (i32.const {RUNS}))
         (global $run_bytes i32 (i32.const {RUN_BYTES}))
         (func $run_cases {calls})
         (data (i32.const 16) \"{inputs}\")\n{cases})",
        include_str!("driver.wat")
    )
}

struct Generator {
    random: ChaCha8Rng,
    /// The type that most statements of this case use.
    ty: &'static str,
    /// The lanes that most of its vector instructions use.
    lanes: &'static str,
    /// The number of open blocks to which a jump may go.
    labels: usize,
    stores: usize,
}

impl Generator {
    fn case(&mut self, number: usize) -> String {
        self.ty = self.pick(&["f32", "f64", "v128", "v128"]);
        self.lanes = self.pick(&["f32x4", "f64x2"]);
        let body = self.expand(
            "(block <open> <set> <do> [||<do>] <close>) <results>",
            self.ty,
            3,
        );
        format!(
            "(func $case{number} (param $f32a f32) (param $f64a f64) (param $v128a v128) \
             (param $path i32) (result f32 f64 v128) (local $f32b f32) (local $f32c f32) \
             (local $f64b f64) (local $f64c f64) (local $v128b v128) (local $v128c v128) \
             (local $rounds i32) {body})\n"
        )
    }

    fn expand(&mut self, rule: &str, ty: &str, depth: u32) -> String {
        let shape = match ty {
            "v128" => self.pick(&[self.lanes, self.lanes, "f32x4", "f64x2"]),
            scalar => scalar,
        };
        let mut rule = rule.replace('%', ty).replace('#', shape);
        while let Some(end) = rule.find(']') {
            let start = rule[..end].rfind('[').expect("brackets are paired");
            let choices: Vec<_> = rule[start + 1..end].split('|').collect();
            let choice = self.pick(&choices).to_owned();
            rule.replace_range(start..=end, &choice);
        }
        let expand = |part: &str| match part.split_once('>') {
            Some((name, rest)) => self.symbol(name, depth) + rest,
            None => part.to_owned(),
        };
        rule.split('<').map(expand).collect()
    }

    fn one_of(&mut self, groups: &[&[&str]], ty: &str, depth: u32) -> String {
        let rules = self.pick(groups);
        let rule = self.pick(rules);
        self.expand(rule, ty, depth)
    }

    fn symbol(&mut self, name: &str, depth: u32) -> String {
        let deeper = depth.saturating_sub(1);
        match name {
            "f32" => self.value(name, F32, depth),
            "f64" => self.value(name, F64, depth),
            "v128" => self.value(name, V128, depth),
            "i32" => self.one_of(&[I32], name, depth),
            "do" if depth > 1 && self.below(7) < depth as usize => {
                self.one_of(&[BLOCKS], self.ty, deeper)
            }
            "do" => self.one_of(&[SET, SET, SHOW], self.ty, deeper.max(1)),
            "set" => self.one_of(&[SET], self.ty, depth),
            "jump" => self.one_of(&[JUMPS], self.ty, deeper),
            "throw" => self.one_of(&[THROWS], self.ty, deeper),
            "if" if self.below(10) == 0 => self.symbol("i32", deeper),
            "if" => "(i32.and (local.tee $path (i32.rotl (local.get $path) (i32.const 1))) \
                     (i32.const 1))"
                .into(),
            "open" => {
                self.labels += 1;
                format!("$label{}", self.labels - 1)
            }
            "close" => {
                self.labels -= 1;
                String::new()
            }
            "label" => format!("$label{}", self.below(self.labels)),
            "offset" => {
                self.stores += 1;
                format!("offset={}", 64 + self.stores * 16 % (RUN_BYTES - 64))
            }
            "out" => self.symbol("offset", 0) + " (global.get $out)",
            "results" => TYPES
                .map(|ty| self.expand("(local.get $%[a|b|c])", ty, 0))
                .concat(),
            _ => unreachable!("no rule has <{name}>"),
        }
    }

    fn value(&mut self, ty: &str, special: &[&str], depth: u32) -> String {
        if depth > 0 && self.below(4) > 0 {
            let groups = [ARITHMETIC, ARITHMETIC, ANY_TYPE, special];
            return self.one_of(&groups, ty, depth - 1);
        }
        match self.below(8) {
            0 => self.constant(ty),
            1 | 2 => self.expand("(%.load offset=[0|8|20] (global.get $in))", ty, 0),
            _ => self.expand("(local.get $%[a|a|b|c])", ty, 0),
        }
    }

    fn constant(&mut self, ty: &str) -> String {
        if ty == "v128" {
            let [a, b, c, d] = [(); 4].map(|()| self.word() * self.pick(&[0, 1]));
            format!("(v128.const i32x4 {a} {b} {c} {d})")
        } else {
            self.expand("(%.const [|-][0|1|inf|nan|nan:0x1234])", ty, 0)
        }
    }

    fn word(&mut self) -> u32 {
        let words: Vec<_> = WORDS.split_whitespace().collect();
        u32::from_str_radix(self.pick(&words), 16).expect("hexadecimal")
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn below(&mut self, bound: usize) -> usize {
        self.random.next_u32() as usize % bound
    }
}
