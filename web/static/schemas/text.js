// Shows the text of a schema.
import {useMemo, useState} from 'preact/hooks';
import {HighlightedJSON} from '../records/content.js';
import {count, prettyJSON} from '../ui/format.js';
import {html} from '../ui/html.js';

export const typeNames = {AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema'};

// The registry omits the type of an Avro schema.
export const typeOf = (/** @type {API.Schema} */ schema) => schema.schemaType ?? 'AVRO';

// formatted indents Avro and JSON schemas, which the registry stores without whitespace.
/** @type {(schema: API.Schema) => string} */
export const formatted = ({schema}) => prettyJSON(schema) ?? schema;

// initialLines is the number of lines shown until the user asks for all. A schema can have half a million.
const initialLines = 5000;

// SchemaText shows a schema formatted, with numbers as they were written.
export function SchemaText(/** @type {{schema: API.Schema}} */ {schema}) {
  const [limit, setLimit] = useState(initialLines);
  const lines = useMemo(() => formatted(schema).split('\n'), [schema]);
  const text = lines.slice(0, limit).join('\n');
  return html`
    <pre class="schema" data-schema>${
      typeOf(schema) === 'PROTOBUF' ? text : html`<${HighlightedJSON} json=${text} />`}</pre>
    ${lines.length > limit && html`
      <button type="button" onClick=${() => setLimit(Infinity)}>Show all ${count(lines.length)} lines</button>`}`;
}
