// Emptying a topic, which stays.
import {del, get} from '../api/client.js';
import {mapConcurrently} from '../groups/fetch.js';
import {TypedConfirm} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAction, useLoad} from '../ui/load.js';

const path = '/v1/topics/{topic}/partitions/{partition}/records';

// EmptyTopic deletes the records that exist when the dialog opens, and then calls emptied.
export function EmptyTopic({topic: {name}, close, emptied}) {
  const {act, busy, error} = useAction();
  const vars = {topic: name};
  const {data, error: loadError} = useLoad((signal) => get('/v1/topics/{topic}/partitions', {vars, signal}), []);
  const nonEmpty = (data?.partitions ?? []).filter((p) => p.high_watermark > p.log_start_offset);
  const length = nonEmpty.reduce((sum, p) => sum + p.high_watermark - p.log_start_offset, 0);
  const request = (p) => [path, {vars: {...vars, partition: p.partition}, query: {before: p.high_watermark}}];
  const confirm = async () => {
    const done = await act(() => mapConcurrently(nonEmpty, (p) => del(...request(p))));
    if (done) emptied();
  };
  return html`
    <${TypedConfirm} title="Empty topic" name=${name} button="Delete records" confirm=${confirm}
      close=${close} busy=${busy || !data} problem=${error ?? loadError}>
      <p>This permanently deletes ${data ? `${count(length)} ${length === 1 ? 'record' : 'records'}` : 'all records'} on
        every node. The topic and any records written from now on are kept. Offsets do not restart at 0.</p>
      <${CurlButton} commands=${nonEmpty.map((p) => [`Partition ${p.partition}`, curl('DELETE', ...request(p))])} />
    <//>`;
}
