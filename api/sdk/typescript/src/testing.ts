// The entry point chronik/testing, which requires Node.js.
/// <reference lib="esnext.disposable" preserve="true" />
import { builtin, environment } from "./runtime.js";
import { maxDelayMs } from "./scope.js";
import { atLeast } from "./time.js";
import { requireKnown } from "./warnings.js";

/** Options of {@link startNode}. */
export interface TestNodeOptions {
  /** The server's executable. Default: `$CHRONIK_BINARY`, or else `chronik` on the `PATH`. */
  binary?: string | undefined;
  /** More flags for `chronik serve`, except those for its log. Paths are relative to the node's directory. */
  args?: readonly string[] | undefined;
  /** How long the node may take to start. Default: 60,000. */
  timeoutMs?: number | undefined;
}

/** A node for tests. */
export interface TestNode extends AsyncDisposable {
  /** The address for a `Client`. */
  readonly url: string;
  /** The node's temporary directory. */
  readonly dir: string;
  /** Ends the node and deletes its directory. */
  stop(): Promise<void>;
}

interface Handle {
  ref(): void;
  unref(): void;
}

interface Child extends Handle {
  stdin: { destroy(): void };
  stderr: Handle;
  on(event: "close" | "error", listener: (result: unknown) => void): void;
}

// The package compiles without the types of Node.js.
interface Modules {
  child_process: { spawn(command: string, args: string[], options: object): Child };
  fs: { mkdtempSync(prefix: string): string };
  os: { tmpdir(): string };
  path: { resolve(...parts: string[]): string };
  readline: { createInterface(options: { input: Handle }): { on(event: "line", listener: (line: string) => void): void } };
}
declare const process: { execPath: string; env: Record<string, string> };

// This program owns the node. Its input closes however the tests end, whereas exit handlers miss signals and Jest's workers.
const supervisor = `
const [dir, binary, ...args] = process.argv.slice(1);
const node = require("node:child_process").spawn(binary, args, { cwd: dir, stdio: ["ignore", "ignore", "inherit"] });
const kill = () => node.pid && node.kill("SIGKILL");
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, kill);
process.stdin.on("close", kill).resume();
node.on("error", (error) => console.error(error.message + "; put chronik on the PATH, or set CHRONIK_BINARY to its path"));
node.on("close", () => {
  require("node:fs").rmSync(dir, { recursive: true, force: true });
  process.stdin.destroy();
});`;

const keptLogLines = 10;

function load<Name extends keyof Modules>(name: Name): Promise<Modules[Name]> {
  return builtin(`node:${name}`);
}

/** Starts an empty node on free ports. It ignores the `CHRONIK_*` settings, and ends with this process at the latest. */
export async function startNode(options: TestNodeOptions = {}): Promise<TestNode> {
  requireKnown("startNode", options, ["binary", "args", "timeoutMs"]);
  const { binary = environment("CHRONIK_BINARY") ?? "chronik", args = [] } = options;
  const timeoutMs = Math.min(atLeast(1, options.timeoutMs ?? 60_000, "timeoutMs"), maxDelayMs);
  const [processes, fs, os, path, readline] = await Promise.all([load("child_process"), load("fs"), load("os"), load("path"), load("readline")]);
  const command = [
    /[\\/]/.test(binary) ? path.resolve(binary) : binary, "serve", "--data-dir", "data", "--log-format", "json", "--group-initial-delay", "1ms",
    ...["--http", "--kafka", "--peer"].flatMap((flag) => [flag, "127.0.0.1:0"]), ...args,
  ];
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("CHRONIK_") && name !== "NODE_OPTIONS"));
  const dir = fs.mkdtempSync(path.resolve(os.tmpdir(), "chronik-test-"));
  const child = processes.spawn(process.execPath, ["--eval", supervisor, "--", dir, ...command], { env, stdio: ["pipe", "ignore", "pipe"] });
  const closed = new Promise((resolve) => child.on("close", resolve));
  const stop = async (): Promise<void> => {
    child.ref();
    child.stderr.ref();
    child.stdin.destroy();
    await closed;
  };

  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    const url = await new Promise<string>((resolve, reject) => {
      let log: string[] = [];
      const fail = (what: string): void => reject(new Error([what, ...log].join("\n")));
      timer = setTimeout(() => fail(`the node was not ready within ${timeoutMs} ms`), timeoutMs);
      child.on("error", reject);
      child.on("close", () => fail("the node did not start"));
      readline.createInterface({ input: child.stderr }).on("line", (line) => {
        log = [...log, line].slice(-keptLogLines);
        if (line.includes('"msg":"ready"')) resolve((JSON.parse(line) as { http: string }).http);
      });
    });
    // A test that forgets to stop the node must still end.
    child.unref();
    child.stderr.unref();
    return { url, dir, stop, [Symbol.asyncDispose]: stop };
  } catch (error) {
    await stop();
    throw error;
  } finally {
    clearTimeout(timer);
  }
}
