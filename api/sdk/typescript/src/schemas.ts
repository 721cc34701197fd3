import { stringifyJson } from "./json.js";
import * as known from "./known.js";
import type { CallOptions } from "./options.js";
import type { Transport } from "./transport.js";
import { segment } from "./url.js";
import type { Wire } from "./wire.js";

/** Describes a schema. */
export interface RegisterOptions extends CallOptions {
  /** Default: `AVRO`. */
  type?: "AVRO" | "PROTOBUF" | "JSON" | undefined;
  references?: readonly Wire["RegistryReference"][] | undefined;
}

/** Which changes a subject accepts. */
export type Compatibility = "NONE" | `${"BACKWARD" | "FORWARD" | "FULL"}${"" | "_TRANSITIVE"}`;

function subjectPath(subject: string): string {
  return `subjects/${segment(subject, "the subject")}`;
}

function versionPath(subject: string, version: number | "latest"): string {
  return `${subjectPath(subject)}/versions/${segment(String(version), "the version")}`;
}

function schemaRequest(schema: string | object, { type, references }: RegisterOptions): object {
  return { schema: typeof schema === "string" ? schema : stringifyJson(schema), schemaType: type, references };
}

/** The schema registry. The codes of its errors have Confluent's numbers, as in `registry_40401`. */
export class Schemas {
  readonly #transport: Transport;

  /** @internal */
  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Registers a schema, as text or as an object, and returns its id. The same schema always has the same id. */
  async register(subject: string, schema: string | object, options: RegisterOptions = {}): Promise<number> {
    this.#transport.warnings.check("schemas.register", options, known.register);
    const call = { method: "POST", path: `/registry/${subjectPath(subject)}/versions`, json: schemaRequest(schema, options) };
    return (await this.#transport.json<Wire["RegistryRegistered"]>(call, options)).id;
  }

  /** Returns a version of a subject. Default: the latest. */
  async get(subject: string, options: CallOptions & { version?: number | "latest" | undefined } = {}): Promise<Wire["RegistrySchema"]> {
    this.#transport.warnings.check("schemas.get", options, ["version", ...known.call]);
    return this.#get(versionPath(subject, options.version ?? "latest"), options);
  }

  async getById(id: number, options?: CallOptions): Promise<Wire["RegistrySchema"]> {
    this.#transport.warnings.check("schemas.getById", options, known.call);
    return this.#get(`schemas/ids/${segment(String(id), "the id")}`, options);
  }

  subjects(options?: CallOptions): Promise<string[]> {
    this.#transport.warnings.check("schemas.subjects", options, known.call);
    return this.#get("subjects", options);
  }

  async versions(subject: string, options?: CallOptions): Promise<number[]> {
    this.#transport.warnings.check("schemas.versions", options, known.call);
    return this.#get(`${subjectPath(subject)}/versions`, options);
  }

  /** Tests whether the subject would accept a schema, without registering it. */
  async check(subject: string, schema: string | object, options: RegisterOptions = {}): Promise<Required<Wire["RegistryCompatibility"]>> {
    this.#transport.warnings.check("schemas.check", options, known.register);
    const path = `/registry/compatibility/${subjectPath(subject)}/versions`;
    const call = { method: "POST", path, query: { verbose: true }, json: schemaRequest(schema, options) };
    return { messages: [], ...(await this.#transport.json<Wire["RegistryCompatibility"]>(call, options)) };
  }

  async setCompatibility(subject: string, level: Compatibility, options?: CallOptions): Promise<void> {
    this.#transport.warnings.check("schemas.setCompatibility", options, known.call);
    await this.#transport.send({ method: "PUT", path: `/registry/config/${segment(subject, "the subject")}`, json: { compatibility: level } }, options);
  }

  /** Deletes a subject or one version. `permanent` removes what an earlier call has deleted. */
  async delete(subject: string, options: CallOptions & { version?: number | "latest" | undefined; permanent?: boolean | undefined } = {}): Promise<void> {
    this.#transport.warnings.check("schemas.delete", options, ["version", "permanent", ...known.call]);
    let { version } = options;
    // A retry with "latest" would delete the previous version too.
    if (version === "latest") version = (await this.#get<Wire["RegistrySchema"]>(versionPath(subject, version), options)).version ?? NaN;
    const path = version === undefined ? subjectPath(subject) : versionPath(subject, version);
    await this.#transport.delete(`/registry/${path}`, options, { permanent: options.permanent });
  }

  #get<T>(path: string, options: CallOptions | undefined): Promise<T> {
    return this.#transport.json({ method: "GET", path: `/registry/${path}` }, options);
  }
}
