// Starts real nodes for the tests and the examples.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

/** Starts a node on free ports, in a directory of its own. */
export async function startNode(...flags) {
  const dir = mkdtempSync(join(tmpdir(), "chronik-ts-"));
  const addresses = ["--http", "--kafka", "--peer"].flatMap((flag) => [flag, "127.0.0.1:0"]);
  const args = ["serve", "--data-dir", "data", "--log-format", "json", "--group-initial-delay", "1ms", ...addresses, ...flags];
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("CHRONIK_")));
  const child = spawn(process.env.CHRONIK_BIN, args, { cwd: dir, env, stdio: ["ignore", "ignore", "pipe"] });
  const exited = once(child, "exit");
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill);
  const url = await new Promise((resolve, reject) => {
    let last;
    createInterface({ input: child.stderr }).on("line", (line) => {
      if ((last = line).includes('"msg":"ready"')) resolve(JSON.parse(line).http);
    });
    exited.then(() => reject(new Error(`the node exited: ${last}`)), reject);
  });
  return {
    url,
    dir,
    async stop() {
      kill();
      await exited;
      rmSync(dir, { recursive: true, force: true });
    },
  };
}
