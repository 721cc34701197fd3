// Computes each node's rates from consecutive samples of its counters.
import {get} from '../api/client.js';
import {onCluster, requirePermission} from '../ui/permissions.js';
import {observe} from './incidentstart.js';

/** @typedef {{sums: number[], cycles: number[]}} Delta */

// plotSamples is the number of samples in a plot, and sampleMs the interval between them.
export const plotSamples = 150;
export const sampleMs = 2000;

// Seconds between two samples. Below the shortest gap, network delay would distort the rate.
const shortestGap = 1;
const longestGap = 10;

// now returns Unix seconds from a monotonic clock, which axes and rates need.
export const now = () => (performance.timeOrigin + performance.now()) / 1000;

// quantile interpolates linearly in a histogram. counts[i] is the bucket that ends at bounds[i], and the last
// bucket has no upper bound. It returns null for an empty histogram.
function quantile(/** @type {number[]} */ bounds, /** @type {number[]} */ counts, /** @type {number} */ q) {
  const rank = q * counts.reduce((sum, n) => sum + n, 0);
  let below = 0, from = 0;
  for (let i = 0; i < counts.length && rank > 0; i++) {
    if (below + counts[i] >= rank) {
      return i === bounds.length ? from : from + (bounds[i] - from) * (rank - below) / counts[i];
    }
    below += counts[i];
    from = bounds[i];
  }
  return null;
}

const counters = /** @type {const} */ (['appended_records', 'appended_bytes', 'read_bytes']);

// delta returns the growth of a node's counters and commit histogram between two samples. It is undefined if either
// sample is missing or the node has restarted.
function delta(/** @type {API.NodeLoad | undefined} */ before, /** @type {API.NodeLoad} */ after) {
  if (!before?.answered || !after.answered) return undefined;
  const sums = counters.map((name) => after[name] - before[name]);
  const cycles = after.commit_cycles.map((n, i) => n - before.commit_cycles[i]);
  return [...sums, ...cycles].some((n) => n < 0) ? undefined : {sums, cycles};
}

const sumByIndex = (/** @type {number[][]} */ lists) =>
  lists[0]?.map((_, i) => lists.reduce((sum, list) => sum + list[i], 0));

// Rates stores plot columns for each node and, under 'all', for the sum of the nodes that responded. The columns
// are time, records appended, bytes appended and bytes read per second, and the p50 and p99 commit time.
export class Rates {
  /** @type {Map<string, (number | null)[][]>} */ #columns = new Map();
  /** @type {Map<number, API.NodeLoad>} */ #last = new Map();
  /** @type {number | undefined} */ #at;

  // read takes a sample and returns {columns, nodes: [{id, answered, disk_full}]}. The time before the first
  // sample, or while the tab was hidden, is filled from the node's history.
  async read(/** @type {AbortSignal} */ signal) {
    await requirePermission(onCluster('Describe'));
    if (this.#at === undefined || now() - this.#at > longestGap) await this.#readHistory(signal);
    /** @type {{nodes: API.NodeLoad[], bucket_seconds: number[]}} */
    const {nodes, bucket_seconds: bounds} = await get('/v1/cluster/load', {signal});
    observe({disk: nodes.some((node) => node.disk_full)});
    this.#record(now(), nodes, bounds);
    return {columns: this.#columns, nodes};
  }

  async #readHistory(/** @type {AbortSignal} */ signal) {
    // Behind a load balancer, a node of an earlier release may respond.
    const history = await get('/v1/cluster/load/history', {signal}).catch((error) => {
      if (error.status !== 404) throw error;
    });
    const received = now();
    for (const {age_seconds: age, nodes} of history?.samples ?? []) {
      const at = received - age;
      if (age >= shortestGap && at >= (this.#at ?? 0) + shortestGap) this.#record(at, nodes, history.bucket_seconds);
    }
  }

  #record(/** @type {number} */ at, /** @type {API.NodeLoad[]} */ nodes, /** @type {number[]} */ bounds) {
    const seconds = at - /** @type {number} */ (this.#at);
    /** @type {[number, Delta | undefined][]} */
    const deltas = nodes.map((node) => [node.id, delta(this.#last.get(node.id), node)]);
    const known = /** @type {Delta[]} */ (deltas.map(([, g]) => g).filter(Boolean));
    const all = known.length > 0
      ? {sums: sumByIndex(known.map((g) => g.sums)), cycles: sumByIndex(known.map((g) => g.cycles))} : undefined;
    for (const [id, g] of /** @type {const} */ ([['all', all], ...deltas])) {
      if (this.#at) this.#add(String(id), at, g, seconds, bounds);
    }
    this.#at = at;
    this.#last = new Map(nodes.map((node) => [node.id, node]));
  }

  #add(/** @type {string} */ id, /** @type {number} */ at, /** @type {Delta | undefined} */ change,
    /** @type {number} */ seconds, /** @type {number[]} */ bounds) {
    const row = change === undefined ? [at, null, null, null, null, null] : [
      at, ...change.sums.map((n) => n / seconds),
      quantile(bounds, change.cycles, 0.5), quantile(bounds, change.cycles, 0.99),
    ];
    const columns = this.#columns.get(id) ?? row.map(() => []);
    this.#columns.set(id, columns.map((column, i) => [...column.slice(1 - plotSamples), row[i]]));
  }
}
