// Warnings about mirrors, for the overview and for a mirror's screen.
import {get} from '../api/client.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {Runbook} from './runbook.js';

// MirrorNotices warns about each mirror with stopped partitions. It needs Describe on the cluster, as the plots do.
export function MirrorNotices() {
  /** @type {API.Mirror[]} */
  const mirrors = useLoad((signal) => get('/v1/mirrors', {signal}), [], 10_000).data?.mirrors ?? [];
  return mirrors.map((mirror) => html`<${StoppedNotice} key=${mirror.name} mirror=${mirror} linked />`);
}

// ReadOnlyNotice shows why a standby or a fenced cluster rejects changes.
export function ReadOnlyNotice(/** @type {{reason?: string}} */ {reason}) {
  return reason && html`
    <div class="notice warn" role="status" data-read-only>
      <strong>The cluster is read-only</strong>
      <p>It rejects changes, because <bdi>${reason}</bdi>.</p>
    </div>`;
}

// StoppedNotice shows nothing unless partitions are stopped. linked adds a link to the mirror's screen.
export function StoppedNotice(/** @type {{mirror: API.Mirror, linked?: boolean}} */ {mirror, linked}) {
  const {name, stopped_partitions: stopped} = mirror;
  return stopped > 0 && html`
    <div class="notice bad" role="status" data-stopped>
      <strong>Mirror ${name} has ${count(stopped)} stopped ${stopped === 1 ? 'partition' : 'partitions'}</strong>
      <p>New source records are not copied there. ${linked
        ? html`<a href=${href(['mirrors', name])}>See the reasons</a>.` : 'The topics below say what to do.'
      } <${Runbook} alert="ChronikMirrorStopped" /></p>
    </div>`;
}

// SourceWrittenNotice needs the mirror's topics, which the list of mirrors omits.
export function SourceWrittenNotice(/** @type {{mirror: API.Mirror}} */ {mirror: {topics = []}}) {
  const written = topics.filter((topic) => topic.reason === 'source_written').length;
  return written > 0 && html`
    <div class="notice bad" role="status" data-source-written>
      <strong>Records of ${count(written)} promoted ${written === 1 ? 'topic' : 'topics'} were not copied</strong>
      <p>They exist only at the source. Check that no producer still writes there.${' '}
        <${Runbook} alert="ChronikMirrorSourceWritten" /></p>
    </div>`;
}
