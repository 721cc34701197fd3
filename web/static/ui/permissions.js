// Who uses the console, and what he may do. Only the API decides: what is asked here
// is for buttons that say beforehand what it would.
import {createContext} from 'preact';
import {useContext, useEffect, useState} from 'preact/hooks';
import {get, post, Problem} from '../api/client.js';
import {html} from './html.js';
import {login} from '../api/session.js';
import {quoted} from './shell.js';
import {Advice, Modal, Notice} from './components.js';

// WhoContext holds the answer of GET /v1/login, undefined until it is there.
export const WhoContext = createContext();

// useWho is that answer.
export const useWho = () => useContext(WhoContext);

// known tells whether somebody has logged in, admin whether he manages users.
export const known = (who) => who !== undefined && who.principal !== 'User:ANONYMOUS';
export const admin = (who) => known(who) && who.roles.includes('admin') && !who.token;

// nameOf is a principal without its kind, if that is a user's.
export const nameOf = (principal) => principal.replace(/^User:/, '');

// ofCluster is the right to do something with the cluster as a whole.
export const ofCluster = (operation) => [operation, 'Cluster', 'kafka-cluster'];

// may asks whether somebody has a right: [operation, type, name], or 'admin' for the
// role. What can't be found out, the API will say when it is done.
async function may(who, needs) {
  if (needs === 'admin' || admin(who)) return admin(who);
  return (await check(who.principal, needs)).allowed;
}

const check = (principal, [operation, type, name]) =>
  post('/v1/acls/check', {body: {principal, operation, type, name}, quiet: true}).catch(() => ({allowed: true}));

// answers are what has been asked, by who and question: a table has a button in each
// row. They go with who, which is read anew every minute.
const answers = new WeakMap();

function once(who, needs) {
  if (!answers.has(who)) answers.set(who, new Map());
  const asked = answers.get(who), question = String(needs);
  if (!asked.has(question)) asked.set(question, may(who, needs));
  return asked.get(question);
}

// useRight tells whether the user has a right; undefined until that is known, without
// a login, and if needs is.
export function useRight(needs) {
  const who = useWho();
  const [has, setHas] = useState();
  useEffect(() => {
    let gone = false;
    if (known(who) && needs) once(who, needs).then((answer) => gone || setHas(answer));
    return () => { gone = true; };
  }, [who, String(needs)]);
  return has;
}

// lacking resolves to what the API would say. Of a token that is good for some things
// only, it is not asked whether its owner may do more.
async function lacking({principal, token, roles}, needs) {
  const [operation, type, resource] = needs, name = nameOf(principal);
  if (needs === 'admin') {
    return token && roles.includes('admin')
      ? `API tokens cannot perform administrator operations: log in as ${principal} with a password`
      : `${principal} lacks the role admin; an administrator can grant it with: chronik user alter ${
        quoted(name)} --role admin`;
  }
  const cluster = type === 'Cluster', kind = type.toLowerCase();
  const what = `${operation} on ${kind}${cluster ? '' : ` "${resource}"`}`;
  if (token && await scoped(token)) {
    const scope = type === 'Topic' ? ` --topic ${quoted(resource)} --operation ${operation.toLowerCase()}`
      : type === 'Group' ? ` --group ${quoted(resource)} --topic TOPIC` : '';
    return `the scope of token ${token} of ${principal} does not include ${what}; ` +
      `create another token with: chronik token create${scope}`;
  }
  if ((await check(principal, needs)).reason === 'deny_acl') {
    return `${principal} lacks ${what}: an ACL denies it; an administrator can find the ACL with: chronik acl list`;
  }
  return `${principal} lacks ${what}; an administrator can grant it with: chronik acl allow ${quoted(name)} ${
    operation.toLowerCase()} ${quoted(kind + (cluster ? '' : ':' + resource))}`;
}

async function scoped(token) {
  try {
    const {tokens} = await get('/v1/tokens', {quiet: true});
    return tokens.some(({id, scope}) => id === token && scope);
  } catch {
    return true;
  }
}

// askedFor is the ms for which demand relies on a login and the rights that it has.
const askedFor = 30_000;

let latest; // {sent, until, who, rights}: who and the values of rights are promises

// demand rejects as the API would if the user lacks a right. Call it before a request that
// the user has not asked for: its denial would be audited, and the security status would advise
// granting the right. An open node would serve the request, but list the user; with
// unlessOpen, that is accepted.
export async function demand(needs, {unlessOpen = false} = {}) {
  if (!latest || latest.sent !== login() || latest.until < performance.now()) {
    latest = {sent: login(), until: performance.now() + askedFor, who: get('/v1/login'), rights: new Map()};
  }
  const mine = latest, question = String(needs);
  const who = await mine.who.catch((error) => {
    mine.until = 0;
    throw error;
  });
  if (!known(who) || unlessOpen && !who.enforced) return;
  if (!mine.rights.has(question)) mine.rights.set(question, may(who, needs));
  if (await mine.rights.get(question)) return;
  mine.rights.delete(question); // it may be granted at any time
  throw new Problem({code: 'forbidden', reads: true, detail: await lacking(who, needs)});
}

// Lacking stands where something would be that one may not see.
export function Lacking({needs}) {
  const who = useWho();
  const [detail, setDetail] = useState();
  useEffect(() => {
    let gone = false;
    if (known(who)) lacking(who, needs).then((text) => gone || setDetail(text));
    return () => { gone = true; };
  }, [who, String(needs)]);
  return detail && html`<${Notice} problem=${{code: 'forbidden', reads: true, detail}} />`;
}

// Guarded is a button that needs a right. Who lacks it is told so, and at the press
// who can help, unless he has got it meanwhile. In an open cluster everybody may do
// everything but manage users.
export function Guarded({needs, onClick, title, children, class: look = '', ...button}) {
  const who = useWho();
  const asked = known(who) && (who.enforced || needs === 'admin');
  const lacks = useRight(asked ? needs : undefined) === false;
  const [told, setTold] = useState();
  const press = async () => {
    if (lacks && !await may(who, needs)) setTold(await lacking(who, needs));
    else onClick();
  };
  const missing = lacks ? `Requires the ${needs === 'admin' ? 'admin role' : needs[0] + ' permission'}` : title;
  return html`
    <button type="button" ...${button} class=${look + (lacks ? ' lacking' : '')} title=${missing}
      data-lacking=${lacks} onClick=${press}>${children}</button>
    ${told && html`<${Modal} title="Permission denied" close=${() => setTold()}>
      <${Advice} text=${told} /><//>`}`;
}
