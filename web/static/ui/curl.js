// "Copy as curl": what a view shows or does, as a command line.
import {useState} from 'preact/hooks';
import {url} from '../api/client.js';
import {copyText} from './clipboard.js';
import {html} from './html.js';
import {quoted} from './shell.js';
import {Modal} from './components.js';
import {known, nameOf, useWho} from './permissions.js';

// curl is the command for a request. Options: vars, query, body (sent as JSON),
// type (of a body that is not plain JSON), headers ("Name: value"), stream.
export function curl(method, path, options = {}) {
  const {body, type, headers = [], stream} = options;
  const words = ['curl'];
  if (stream) words.push('-N');
  if (body !== undefined) {
    if (type) words.push('-H', quoted('Content-Type: ' + type), '-d', quoted(JSON.stringify(body)));
    else words.push('--json', quoted(JSON.stringify(body)));
  }
  if (method !== (body === undefined ? 'GET' : 'POST')) words.push('-X', method);
  for (const header of headers) words.push('-H', quoted(header));
  // An expression stays readable: curl escapes it.
  const {where, ...query} = options.query ?? {};
  if (where) words.push('-G', '--data-urlencode', quoted('where=' + where));
  words.push(quoted(location.origin + url(path, {...options, query})));
  return words.join(' ');
}

// consume is a list of one command for who has the program, as CurlButton takes them.
export const consume = (what, topic, flags) => [[`${what}, with chronik`, ['chronik', 'consume', topic,
  '--server', location.host, ...flags].map(quoted).join(' ')]];

// kcat is a list of one command for the Kafka client of that name, as CurlButton
// takes them; of none while the node's Kafka address is not known.
export const kcat = (what, address, words) =>
  (address ? [[`${what}, with kcat`, ['kcat', '-b', address, ...words].map(quoted).join(' ')]] : []);

// kcatWrite writes a record of one line, which is all that kcat takes as text.
export function kcatWrite(address, topic, {partition, key, value, headers = []}) {
  if (!address || value === null || /[\n\r]/.test(value)) return [];
  const words = ['kcat', '-b', address, '-P', '-t', topic];
  if (partition !== undefined) words.push('-p', String(partition));
  if (key !== undefined) words.push('-k', key);
  for (const {name, value: text} of headers) words.push('-H', text === null ? name : `${name}=${text}`);
  return [['Write this record, with kcat', `echo ${quoted(value)} | ${words.map(quoted).join(' ')}`]];
}

// withLogin adds to a command what says who sends it. curl asks for a password; a
// token, and what kcat needs, are variables of the shell.
function withLogin(command, who) {
  if (!known(who)) return command;
  const user = quoted(who.token ?? nameOf(who.principal)), secret = who.token ? '$TOKEN' : '$PASSWORD';
  const sasl = `-X security.protocol=SASL_${location.protocol === 'https:' ? 'SSL' : 'PLAINTEXT'} ` +
    `-X sasl.mechanisms=SCRAM-SHA-512 -X sasl.username=${user} -X sasl.password="${secret}"`;
  return command
    .replace(/^curl/, () => (who.token ? `curl -H "Authorization: Bearer ${secret}"` : `curl -u ${user}`))
    .replace(/^chronik consume/, (start) => `${start} ${who.token ? '--token-file token' : `--user ${user}`}`)
    .replace(/(^|\| )kcat -b \S+/, (start) => `${start} ${sasl}`);
}

// CurlButton opens a view's commands; commands is [[what, command]]. Without any
// it keeps its place, disabled.
export function CurlButton({commands}) {
  const [open, setOpen] = useState(false);
  const who = useWho();
  return html`
    <button type="button" disabled=${commands.length === 0} onClick=${() => setOpen(true)}>Copy as curl</button>
    ${open && html`<${Modal} title="Equivalent commands" wide close=${() => setOpen(false)}>
      ${commands.map(([what, command]) =>
        html`<${Command} key=${command} what=${what} command=${withLogin(command, who)} />`)}
      ${known(who) && location.protocol === 'https:' && html`<p class="muted small">If the cluster uses a private CA,
        add <code>--cacert ca.crt</code> to curl and <code>-X ssl.ca.location=ca.crt</code> to kcat.</p>`}
    <//>`}`;
}

// Example is a command in the page itself.
export const Example = ({what, command}) => html`<${Command} what=${what} command=${withLogin(command, useWho())} />`;

// Command is one command with its button. Where the browser lets nothing be copied, the
// text is selected instead.
export function Command({what, command}) {
  const [done, setDone] = useState('');
  const copy = async (event) => {
    const text = event.target.closest('.command').querySelector('pre');
    const copied = await copyText(command);
    if (!copied) getSelection().selectAllChildren(text);
    setDone(copied ? 'Copied' : 'Selected');
  };
  return html`
    <section class="command">
      <header><h3>${what}</h3><button type="button" onClick=${copy}>${done || 'Copy'}</button></header>
      <pre tabindex="0">${command}</pre>
    </section>`;
}
