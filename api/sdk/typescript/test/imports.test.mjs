import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { test } from "node:test";
import ts from "typescript";

// The no-cycle rule of eslint-plugin-import would skip imports of types.
test("the modules have no import cycles, including imports of types", () => {
  /** @type {Set<string>} */
  const checked = new Set();
  /** @type {(file: string, importers: string[]) => void} */
  const visit = (file, importers) => {
    const path = [...importers, file];
    assert.ok(!importers.includes(file), `import cycle: ${path.slice(path.indexOf(file)).join(" -> ")}`);
    if (checked.has(file)) return;
    const source = readFileSync(new URL(`../src/${file}`, import.meta.url), "utf8");
    for (const { fileName } of ts.preProcessFile(source).importedFiles) {
      if (fileName.startsWith(".")) visit(posix.join(posix.dirname(file), fileName.replace(/\.js$/, ".ts")), path);
    }
    checked.add(file);
  };
  visit("index.ts", []);
  assert.ok(checked.has("errors.ts"));
});
