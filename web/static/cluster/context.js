// The cluster's state as seen by the node that serves the page. Other screens use it too.
import {createContext} from 'preact';
import {useContext} from 'preact/hooks';
import {get} from '../api/client.js';
import {observe} from './incidentstart.js';

// ClusterContext holds the response of GET /v1/cluster, or undefined until it has arrived.
export const ClusterContext = createContext(/** @type {API.Cluster | undefined} */ (undefined));

export const useCluster = () => useContext(ClusterContext);

// readCluster fetches the state. A node serves it from memory, so 8 s without a response means that it is
// unreachable.
export async function readCluster(/** @type {AbortSignal} */ signal) {
  const cluster = await get('/v1/cluster', {signal, timeout: 8000});
  observe({offline: cluster.offline_partitions > 0, under: cluster.under_replicated_partitions > 0});
  return cluster;
}

// traceIdOf returns the trace ID in a record's W3C traceparent header, if any.
export function traceIdOf(/** @type {API.Record} */ record) {
  const header = record.headers.find(({name}) => name.toLowerCase() === 'traceparent');
  return /^[0-9a-f]{2}-([0-9a-f]{32})-/.exec(header?.value ?? '')?.[1];
}

// traceHref returns the link to a trace, or undefined if the node has no --trace-url.
export const traceHref = (/** @type {API.Cluster | undefined} */ cluster, /** @type {string} */ id) =>
  cluster?.trace_url?.replace('{trace_id}', id);

export const kafkaAddress = (/** @type {API.Cluster | undefined} */ cluster) =>
  cluster?.nodes.find((node) => node.id === cluster.node_id)?.kafka;
