// Records that a link has open, wherever they are by now.
import {get} from '../api/client.js';
import {useLoad} from '../ui/load.js';

const maxLinked = 20;

// useLinkedRecords fetches the records that the URL expands (a set of recordId), once. They may no longer be on the
// page.
export function useLinkedRecords(topic, partition, open) {
  const {data} = useLoad(async (signal) => {
    const positions = [...open].map((name) => (partition === 'all' ? name.split('-') : [partition, name]));
    const read = positions.slice(0, maxLinked).map(async ([of, offset]) => {
      const vars = {topic, partition: of}, query = {offset, limit: 1};
      return (await get('/v1/topics/{topic}/partitions/{partition}/records', {vars, query, signal})).records;
    });
    return (await Promise.allSettled(read)).flatMap((result) => result.value ?? []);
  }, []);
  return data ?? [];
}
