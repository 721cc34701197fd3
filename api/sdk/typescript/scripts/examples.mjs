// Compiles and runs the first TypeScript example of each README against a new node.
// Usage: node scripts/examples.mjs DIRECTORY_WITH_THE_PACKAGE CLIENT_README [OTHER_README...]
import { execFile } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { startNode } from "../test/node.mjs";

const [app, ...readmes] = process.argv.slice(2);
const run = (...args) => promisify(execFile)(process.execPath, args, { cwd: app, timeout: 60_000 });
const examples = readmes.map((path, i) => ({ path, name: `example${i}`, source: /^```(?:ts|typescript)\n(.*?)^```/ms.exec(readFileSync(path, "utf8"))?.[1] }));
if (!examples[0].source) throw new Error(`${readmes[0]} has no ts code block`);
const found = examples.filter(({ source }) => source);

const nodes = [];
try {
  for (const { name, source } of found) {
    const node = await startNode();
    nodes.push(node);
    writeFileSync(join(app, `${name}.ts`), source.replaceAll("http://localhost:8080", node.url));
  }
  // This also checks the package's declarations, with a user's default libraries.
  for (const name of ["types.ts", "types.cts"]) copyFileSync(new URL("../test/types.ts", import.meta.url), join(app, name));
  const tsc = fileURLToPath(import.meta.resolve("typescript/bin/tsc"));
  await run(tsc, "--strict", "--exactOptionalPropertyTypes", "--target", "es2022", "--module", "nodenext", "--skipDefaultLibCheck", "types.ts", "types.cts",
    ...found.map(({ name }) => `${name}.ts`));
  for (const { path, name } of found) console.log(`The example of ${path} printed:\n${(await run(`${name}.js`)).stdout}`);
} finally {
  await Promise.all(nodes.map((node) => node.stop()));
}
