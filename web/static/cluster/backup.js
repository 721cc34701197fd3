// The state of the continuous backup.
import {get} from '../api/client.js';
import {Notice, Table} from '../ui/components.js';
import {bytes, count, duration} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {Runbook} from './runbook.js';

const pollMs = 5000;

const ago = (/** @type {number | undefined} */ ms) => ms === undefined ? 'none' : `${duration(ms / 1000)} ago`;
const range = (/** @type {API.NumberRange | undefined} */ r) => r ? `${r.first} to ${r.last}` : '–';

function runbookOf(/** @type {API.StorageStatus} */ status) {
  if (status.verification?.damaged) return 'ChronikBackupDamaged';
  return status.newest_point?.stale_partitions ? 'ChronikBackupStalePartitions' : 'Backup';
}

// Backup shows nothing if the cluster has no backup. It needs Describe on the cluster, as the plots do.
export function Backup() {
  const {data, error} = useLoad((signal) => get('/v1/storage', {signal}), [], pollMs);
  const status = /** @type {API.StorageStatus | undefined} */ (data);
  if (!status?.configured && !status?.error) return null;
  const health = status.ok ? ['healthy', 'good'] : ['failing', 'bad'];
  const tiles = [
    ['Object store', ...(error ? ['unknown', ''] : health)],
    ['Last restore point', ago(status.newest_point_age_ms), ''],
    ['Verified point', ago(status.verification?.point_age_ms), ''],
    ['To upload', bytes(status.nodes.reduce((sum, node) => sum + node.pending_bytes, 0)), ''],
    ['Stored', status.stored_bytes ? bytes(status.stored_bytes) : '–', ''],
  ];
  return html`
    <h2>Backup</h2>
    <${Notice} problem=${error} />
    ${status.error && html`
      <div class="notice warn" role="status" data-backup-error>
        <p><bdi>${status.error}</bdi>. <${Runbook} alert=${runbookOf(status)} /></p>
      </div>`}
    <dl class="tiles">${tiles.map(([name, value, severity]) => html`
      <div class=${'tile ' + severity} data-tile=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>
    ${status.verification?.damage && html`
      <${Damage} list=${status.verification.damage} total=${status.verification.damaged} />`}
    ${status.topic_restores && html`<${TopicRestores} restores=${status.topic_restores} />`}`;
}

function Damage(/** @type {{list: API.StorageDamage[], total: number}} */ {list, total}) {
  return html`<h2>Damage in the backup${total > list.length && ` (${list.length} of ${count(total)})`}</h2>
  <${Table} label="Damage in the backup" lines head=${['Partition', 'Offsets', 'Restore points', 'Reason']}>
    ${list.map((d) => html`
      <tr data-damage>
        <th scope="row">
          ${d.records ? `${d.records.topic}/${d.records.partition}` : 'all'}${d.tiered && ' (tiered)'}
        </th>
        <td data-of="offsets">${range(d.records?.offsets)}</td>
        <td data-of="restore points">${range(d.points)}</td>
        <td class="name"><bdi>${d.reason}</bdi></td>
      </tr>`)}
  <//>`;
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
