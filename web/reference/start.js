// Starts Swagger UI with this node's OpenAPI description, adapted for sending requests by hand.

/** @typedef {{required?: boolean, example?: unknown, description?: string}} Parameter */

/**
 * Swagger UI sends the example of every parameter. For an optional filter such as `where`, that would hide
 * the records that the user has just written, so the example moves into the description.
 * @param {Parameter} parameter
 */
function leaveEmpty(parameter) {
  if (parameter.required || parameter.example === undefined) return;
  parameter.description += ` Example: \`${parameter.example}\``;
  delete parameter.example;
}

/** @returns {Promise<object>} */
async function loadSpec() {
  const response = await fetch('/openapi.json');
  if (!response.ok) throw new Error(`status ${response.status}`);
  const spec = await response.json();
  spec.servers = [{url: location.origin}];
  const operations = Object.values(spec.paths).flatMap(Object.values);
  operations.flatMap((operation) => operation.parameters ?? []).forEach(leaveEmpty);
  Object.values(spec.components.parameters).forEach(leaveEmpty);
  // A record can have any media type. Swagger UI would offer only a file upload, or send the wildcard as the type.
  const body = spec.components.requestBodies.RecordBody;
  body.content = {
    'text/plain': {schema: {type: 'string'}, example: 'hello'},
    'application/json': {schema: {}, example: {total: 42}},
    'application/octet-stream': body.content['application/octet-stream'],
  };
  return spec;
}

/**
 * Swagger UI offers Execute while it is still loading an operation. A click at that time sends no request and disables
 * the button until the page is reloaded, so the button appears only together with the operation's form.
 * @param {unknown} Execute
 * @param {{React: {createElement: (component: unknown, props: object) => unknown}}} system
 * @returns {(props: {operation?: {size: number}}) => unknown}
 */
function hideWhileLoading(Execute, {React}) {
  return (props) => (props.operation?.size ? React.createElement(Execute, props) : null);
}

const domNode = /** @type {HTMLElement} */ (document.getElementById('reference'));
const {SwaggerUIBundle} = /** @type {{SwaggerUIBundle: (options: object) => void}} */ (/** @type {unknown} */ (window));
try {
  SwaggerUIBundle({
    domNode,
    spec: await loadSpec(),
    deepLinking: true,
    tryItOutEnabled: true,
    plugins: [{wrapComponents: {execute: hideWhileLoading}}],
    queryConfigEnabled: false, // a link must not be able to load another description
    validatorUrl: null,
    showMutatedRequest: false,
    requestInterceptor(/** @type {{headers: Record<string, string>}} */ request) {
      request.headers['X-Requested-With'] = 'docs'; // a 401 then does not open the browser's password dialog
      return request;
    },
  });
} catch (error) {
  const reason = error instanceof Error ? error.message : error;
  domNode.textContent = `Could not load /openapi.json: ${reason}. Reload the page to retry.`;
}

export {}; // a module may use await at the top level
