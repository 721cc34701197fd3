// A subject's links and permissions, and curl commands for the registry.
import {registryRoot} from '../api/registry.js';
import {curl} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';

/** @type {typeof curl} */
export const registryCurl = (method, path, options) => curl(method, registryRoot + path, options);

/** @type {(operation: string, subject: string) => UI.Permission} */
export const onSubject = (operation, subject) => [operation, 'Topic', subject.replace(/(?<=.)-(key|value)$/s, '')];

export const VersionLink = (/** @type {API.SubjectVersion} */ {subject, version}) =>
  html`<a href=${href(['schemas', subject], {version})}>${subject}, version ${version}</a>`;

// TopicLink links to the topic that a subject is named after, which need not exist.
export function TopicLink(/** @type {{subject: string}} */ {subject}) {
  const topic = /^([\w.-]+)-(?:key|value)$/.exec(subject)?.[1];
  return topic ? html`<a href=${href(['topics', topic])}>${topic}</a>` : '–';
}
