// Prints the types of the schemas that src/ names as Wire["Name"], and of those that they refer to.
// Usage: node scripts/generate.mjs OPENAPI_FILE
import { readdirSync, readFileSync } from "node:fs";
import { load } from "js-yaml";
import openapiTS, { astToString } from "openapi-typescript";
import ts from "typescript";

const { openapi, info, components } = load(readFileSync(process.argv[2], "utf8"));
const src = new URL("../src/", import.meta.url);
const source = readdirSync(src).map((name) => readFileSync(new URL(name, src), "utf8")).join("\n");

const reached = new Set(Array.from(source.matchAll(/\bWire\["(\w+)"\]/g), (match) => match[1]));
for (const name of reached) {
  if (!components.schemas[name]) throw new Error(`src/ uses the schema ${name}, which openapi.yaml does not have`);
  for (const match of JSON.stringify(components.schemas[name]).matchAll(/#\/components\/schemas\/(\w+)/g)) reached.add(match[1]);
}
const schemas = Object.fromEntries([...reached].sort().map((name) => [name, components.schemas[name]]));

// Offsets, counts and durations are below 2^53. Only these fields can use all 64 bits.
const wideField = /(timestamp|producer_id)$/;

const ast = await openapiTS({ openapi, info, components: { schemas } }, {
  defaultNonNullable: false,
  transform: (schema, { path }) =>
    schema.format === "int64" && schema.type === "integer" && wideField.test(path) ? ts.factory.createTypeReferenceNode("Int64") : undefined,
});

process.stdout.write(`// Code generated from openapi.yaml by \`api/sdk/typescript/run generate\`. DO NOT EDIT.

import type { Int64 } from "./json.js";

${astToString(ast.filter((node) => node.name?.text === "components"))}
/** The bodies of requests and responses, by their names in the OpenAPI document. */
export type Wire = components["schemas"];
`);
