// The state of the continuous backup.
import {get} from '../api/client.js';
import {Notice, Table} from '../ui/components.js';
import {bytes, count, duration} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {Runbook} from './runbook.js';

const pollMs = 5000;

// Backup shows nothing without an object store. It needs Describe on the cluster, as the plots do.
export function Backup() {
  const {data, error} = useLoad((signal) => get('/v1/storage', {signal}), [], pollMs);
  const status = /** @type {API.StorageStatus | undefined} */ (data);
  if (!status?.configured) return null;
  const age = status.newest_point_age_ms;
  const health = status.ok ? ['healthy', 'good'] : ['failing', 'bad'];
  const alert = status.newest_point?.stale_partitions ? 'ChronikBackupStalePartitions' : 'ChronikBackupOverdue';
  const tiles = [
    ['Object store', ...(error ? ['unknown', ''] : health)],
    ['Last restore point', age === undefined ? 'none' : `${duration(age / 1000)} ago`, ''],
    ['To upload', bytes(status.nodes.reduce((sum, node) => sum + node.pending_bytes, 0)), ''],
    ['Stored', status.stored_bytes ? bytes(status.stored_bytes) : '–', ''],
  ];
  return html`
    <h2>Backup</h2>
    <${Notice} problem=${error} />
    ${status.error && html`
      <div class="notice warn" role="status" data-backup-error>
        <p><bdi>${status.error}</bdi>. <${Runbook} alert=${alert} /></p>
      </div>`}
    <dl class="tiles">${tiles.map(([name, value, severity]) => html`
      <div class=${'tile ' + severity} data-tile=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>
    ${status.topic_restores && html`<${TopicRestores} restores=${status.topic_restores} />`}`;
}

function TopicRestores(/** @type {{restores: API.TopicRestore[]}} */ {restores}) {
  return html`<h2>Topic restores</h2>
  <${Table} label="Topic restores" lines head=${['Topic', 'State', 'Offsets copied', 'Reason']}>
    ${restores.map((r) => html`
      <tr key=${r.topic} data-restore=${r.topic}>
        <th scope="row"><a data-row href=${href(['topics', r.topic, 'partitions'])}>${r.topic}</a></th>
        <td data-of="state">${r.state === 'failed' ? html`<span class="badge bad">failed</span>` :
          r.error ? html`<span class="badge warn">waiting</span>` : 'running'}</td>
        <td data-of="offsets copied">${count(r.copied_offsets)} of ${count(r.total_offsets)}</td>
        <td class="name"><bdi>${r.error}</bdi></td>
      </tr>`)}
  <//>`;
}
