// "Copy as curl": the curl, chronik and kcat commands that are equivalent to a screen or an action.
import {useState} from 'preact/hooks';
import {url} from '../api/client.js';
import {copyText} from './clipboard.js';
import {Modal} from './components.js';
import {shellQuote} from './format.js';
import {html} from './html.js';
import {isAuthenticated, useIdentity, userName} from './permissions.js';

/** @typedef {UI.Target & {body?: unknown, type?: string, headers?: string[], stream?: boolean}} Options */

// curl returns the command for a request. Options: vars, query, body (sent as JSON), type (of a body that is not
// plain JSON), headers ("Name: value"), stream.
export function curl(/** @type {string} */ method, /** @type {string} */ path, /** @type {Options} */ options = {}) {
  const {body, type, headers = [], stream} = options;
  const words = ['curl'];
  if (stream) words.push('-N');
  if (body !== undefined) {
    if (type) words.push('-H', shellQuote('Content-Type: ' + type), '-d', shellQuote(JSON.stringify(body)));
    else words.push('--json', shellQuote(JSON.stringify(body)));
  }
  if (method !== (body === undefined ? 'GET' : 'POST')) words.push('-X', method);
  for (const header of headers) words.push('-H', shellQuote(header));
  // Let curl escape the expression, so that it stays readable.
  const {where, ...query} = options.query ?? {};
  if (where) words.push('-G', '--data-urlencode', shellQuote('where=' + where));
  words.push(shellQuote(location.origin + url(path, {...options, query})));
  return words.join(' ');
}

// consumeCommands returns a "chronik consume" command in the form that CurlButton takes.
/** @type {(what: string, topic: string, flags: string[]) => UI.Command[]} */
export const consumeCommands = (what, topic, flags) => [[`${what}, with chronik`, ['chronik', 'consume', topic,
  '--server', location.host, ...flags].map(shellQuote).join(' ')]];

// kcatCommands does the same for kcat. It returns no command while the node's Kafka address is unknown.
/** @type {(what: string, address: string | undefined, words: string[]) => UI.Command[]} */
export const kcatCommands = (what, address, words) =>
  (address ? [[`${what}, with kcat`, ['kcat', '-b', address, ...words].map(shellQuote).join(' ')]] : []);

// kcatWriteCommands returns the command that writes a record. kcat can only do so for a value of one line.
export function kcatWriteCommands(/** @type {string | undefined} */ address, /** @type {string} */ topic,
  /** @type {API.NewRecord} */ {partition, key, value, headers = []}) {
  if (!address || value === null || /[\n\r]/.test(value)) return [];
  const words = ['kcat', '-b', address, '-P', '-t', topic];
  if (partition !== undefined) words.push('-p', String(partition));
  if (key !== undefined) words.push('-k', key);
  for (const {name, value: text} of headers) words.push('-H', text === null ? name : `${name}=${text}`);
  return [['Write this record, with kcat', `echo ${shellQuote(value)} | ${words.map(shellQuote).join(' ')}`]];
}

// withCredentials adds the current user to a command. curl prompts for a password; tokens and kcat's password are
// shell variables.
function withCredentials(/** @type {string} */ command, /** @type {UI.Identity} */ identity) {
  if (!isAuthenticated(identity)) return command;
  const user = shellQuote(identity.token ?? userName(identity.principal));
  const secret = identity.token ? '$TOKEN' : '$PASSWORD';
  const sasl = `-X security.protocol=SASL_${location.protocol === 'https:' ? 'SSL' : 'PLAINTEXT'} ` +
    `-X sasl.mechanisms=SCRAM-SHA-512 -X sasl.username=${user} -X sasl.password="${secret}"`;
  return command
    .replace(/^curl/, () => (identity.token ? `curl -H "Authorization: Bearer ${secret}"` : `curl -u ${user}`))
    .replace(/^chronik (consume|mirror \w+)/,
      (start) => `${start} ${identity.token ? '--token-file token' : `--user ${user}`}`)
    .replace(/(^|\| )kcat -b \S+/, (start) => `${start} ${sasl}`);
}

// CurlButton opens a dialog with commands, given as [[description, command]]. Without any it is disabled.
export function CurlButton(/** @type {{commands: UI.Command[]}} */ {commands}) {
  const [open, setOpen] = useState(false);
  const identity = useIdentity();
  return html`
    <button type="button" disabled=${commands.length === 0} onClick=${() => setOpen(true)}>Copy as curl</button>
    ${open && html`<${Modal} title="Equivalent commands" wide close=${() => setOpen(false)}>
      ${commands.map(([what, command]) =>
        html`<${Command} key=${command} what=${what} command=${withCredentials(command, identity)} />`)}
      ${isAuthenticated(identity) && location.protocol === 'https:' && html`
        <p class="muted small">If the cluster uses a private CA,
          add <code>--cacert ca.crt</code> to curl and <code>-X ssl.ca.location=ca.crt</code> to kcat.</p>`}
    <//>`}`;
}

// Example shows a command in the page instead of a dialog.
export const Example = (/** @type {{what: string, command: string}} */ {what, command}) =>
  html`<${Command} what=${what} command=${withCredentials(command, useIdentity())} />`;

// Command shows a command with a Copy button. If the browser blocks copying, it selects the text instead.
export function Command(/** @type {{what: string, command: string}} */ {what, command}) {
  const [done, setDone] = useState('');
  const copy = async (/** @type {UI.ElementEvent} */ event) => {
    const text = /** @type {Element} */ (event.target.closest('.command')).querySelector('pre');
    const copied = await copyText(command);
    if (!copied) /** @type {Selection} */ (getSelection()).selectAllChildren(/** @type {Element} */ (text));
    setDone(copied ? 'Copied' : 'Selected');
  };
  return html`
    <section class="command">
      <header><h3>${what}</h3><button type="button" onClick=${copy}>${done || 'Copy'}</button></header>
      <pre tabindex="0">${command}</pre>
    </section>`;
}
