// The stored bytes of a record that was read as JSON. Even plain JSON loses its line breaks in such a read, so
// whatever copies, measures or replays a record uses these.
import {get, Problem} from '../api/client.js';
import {useLoad} from '../ui/load.js';

// useStored returns a useLoad result with the record, including its value and encoding.
export function useStored(/** @type {string} */ topic, /** @type {API.Record} */ record) {
  const {partition, offset, timestamp, json} = record;
  const load = useLoad(async (signal) => {
    if (json === undefined) return undefined;
    const {records: [stored]} = await get('/v1/topics/{topic}/partitions/{partition}/records',
      {vars: {topic, partition}, query: {offset, limit: 1, clamp: true}, signal});
    if (stored?.offset === offset && stored.timestamp === timestamp) return {...record, ...stored};
    throw new Problem({title: 'The record was deleted', detail: 'Its original bytes are no longer available.'});
  }, [timestamp, json]);
  return json === undefined ? {...load, data: record} : load;
}
