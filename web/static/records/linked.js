// Records that a link has open, wherever they are by now.
import {get} from '../api/client.js';
import {useLoad} from '../ui/load.js';

// mostLinked bounds them.
const mostLinked = 20;

// useLinked reads those that are open (a set of names, see nameOf) when the view comes.
export function useLinked(topic, partition, open) {
  const {data} = useLoad(async (signal) => {
    const places = [...open].map((name) => (partition === 'all' ? name.split('-') : [partition, name]));
    const read = places.slice(0, mostLinked).map(async ([of, offset]) => {
      const vars = {topic, partition: of}, query = {offset, limit: 1};
      return (await get('/v1/topics/{topic}/partitions/{partition}/records', {vars, query, signal})).records;
    });
    return (await Promise.allSettled(read)).flatMap((answer) => answer.value ?? []);
  }, []);
  return data ?? [];
}
