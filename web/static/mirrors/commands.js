// The chronik commands that change a mirror. The console itself only reads.
import {Example} from '../ui/curl.js';
import {shellQuote} from '../ui/format.js';
import {html} from '../ui/html.js';

// mirrorCommand returns a "chronik mirror" command for the node that serves the page.
export function mirrorCommand(/** @type {string} */ verb, /** @type {string} */ name, /** @type {string[]} */ flags) {
  const options = [...flags, '--server', location.host];
  const words = name.startsWith('-') ? [...options, '--', name] : [name, ...options];
  return ['chronik', 'mirror', verb, ...words].map(shellQuote).join(' ');
}

// Commands shows those that apply to a mirror in its current state, or to one of its topics.
export function Commands(/** @type {{mirror: API.Mirror, topic?: API.MirrorTopic}} */ {mirror, topic}) {
  const {state} = topic ?? mirror;
  const topics = topic ? [topic] : mirror.topics ?? [];
  const active = state !== 'promoted';
  const hasGap = topics.some((t) => t.partitions.some((p) => p.reason === 'gap'));
  const resumable = state === 'paused' || topics.some((t) => t.state === 'paused' || t.state === 'stopped');
  /** @type {[applies: boolean, what: string, verb: string, ...flags: string[]][]} */
  const all = [
    [resumable, 'Resume copying', 'resume'],
    [hasGap, 'Continue without the records that the source has deleted', 'resume', '--skip-gap'],
    [active && state !== 'paused', state === 'promoting' ? 'Cancel the promotion and pause' : 'Pause copying', 'pause'],
    [active, 'Compare the records with the source', 'verify'],
    [active, 'Check what would block a promotion', 'promote', '--dry-run'],
    [active, 'Promote: end the copy and allow writes', 'promote'],
    [!active && !topic, 'Delete the mirror and keep its topics', 'delete'],
  ];
  const shown = all.filter(([applies, , verb]) => applies && (!topic || !mirror.settings.standby || verb === 'verify'));
  const scope = topic ? ['--topic=' + topic.name] : [];
  return shown.length > 0 && html`
    <h2>Commands</h2>
    <p class="muted small">They require the admin role if the cluster has authentication.</p>
    ${shown.map(([, what, verb, ...flags]) => html`
      <${Example} key=${what} what=${what} command=${mirrorCommand(verb, mirror.name, [...scope, ...flags])} />`)}`;
}
