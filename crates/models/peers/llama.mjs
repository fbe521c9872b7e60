// llama.mjs MODEL PROMPT TOKENS: prints llama.cpp's greedy answer on one thread, and the processor
// seconds until its first token and after it. generate.py installs the library.
import { getLlama, LlamaLogLevel } from "node-llama-cpp";

const [modelPath, prompt, count] = process.argv.slice(2);
const options = { gpu: false, build: "never", maxThreads: 1, logLevel: LlamaLogLevel.error };
const model = await (await getLlama(options)).loadModel({ modelPath });
const sequence = (await model.createContext({ contextSize: 512, threads: 1 })).getSequence();

function seconds() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

async function answer() {
  await sequence.clearHistory();
  const tokens = [];
  const times = [seconds()];
  for await (const token of sequence.evaluate(model.tokenize(prompt), { temperature: 0 })) {
    times.push(seconds());
    if (tokens.push(token) === Number(count)) break;
  }
  return { tokens, prompt_s: times[1] - times[0], decode_s: times.at(-1) - times[1] };
}

// The first answer also pays for mapping the model.
await answer();
console.log(JSON.stringify(await answer()));
