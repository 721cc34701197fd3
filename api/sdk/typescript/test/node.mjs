import * as testing from "../dist/testing.js";

/** Starts a node of the binary that `run` has chosen. */
export const startNode = (...args) => testing.startNode({ binary: process.env.CHRONIK_BIN, args });
