// Emptying a topic, which stays.
import {del, get} from '../api/client.js';
import {eachOf} from '../groups/fetch.js';
import {CurlButton, curl} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAct, useLoad} from '../ui/load.js';
import {TypedConfirm} from '../ui/components.js';

const path = '/v1/topics/{topic}/partitions/{partition}/records';

// Empty deletes the records that are there when the dialog opens; emptied is called
// when they are gone.
export function Empty({topic: {name}, close, emptied}) {
  const {act, busy, error} = useAct();
  const vars = {topic: name};
  const {data, error: unknown} = useLoad((signal) => get('/v1/topics/{topic}/partitions', {vars, signal}), []);
  const full = (data?.partitions ?? []).filter((p) => p.high_watermark > p.log_start_offset);
  const length = full.reduce((sum, p) => sum + p.high_watermark - p.log_start_offset, 0);
  const request = (p) => [path, {vars: {...vars, partition: p.partition}, query: {before: p.high_watermark}}];
  const confirm = async () => {
    const done = await act(() => eachOf(full, (p) => del(...request(p))));
    if (done) emptied();
  };
  return html`
    <${TypedConfirm} title="Empty topic" name=${name} button="Delete records" confirm=${confirm}
      close=${close} busy=${busy || !data} problem=${error ?? unknown}>
      <p>This permanently deletes ${data ? `${count(length)} ${length === 1 ? 'record' : 'records'}` : 'all records'} on
        every node. The topic and any records written from now on are kept. Offsets do not restart at 0.</p>
      <${CurlButton} commands=${full.map((p) => [`Partition ${p.partition}`, curl('DELETE', ...request(p))])} />
    <//>`;
}
