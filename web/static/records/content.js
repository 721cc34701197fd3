// A key or value: on one line, and in the forms that it has.
import {useEffect, useRef, useState} from 'preact/hooks';
import {withPaths} from './columns.js';
import {bytes, fromBase64, hex, hexLimit, jsonTokens, prettyJSON} from '../ui/format.js';
import {html} from '../ui/html.js';

// Content shows bytes as JSON, text or an image if they are that, and as a dump always.
// columnTo(path) is where a field becomes a column, if it can. children are more buttons.
export function Content({text, encoding, what, columnTo, children}) {
  const binary = encoding === 'base64';
  const pretty = binary ? undefined : prettyJSON(text);
  const data = binary ? fromBase64(text) : undefined;
  const forms = [...(pretty === undefined ? [] : ['JSON']), ...(binary ? [] : ['Text']),
    ...(binary && isImage(data) ? ['Image'] : []), 'Hex'];
  const [form, setForm] = useState(forms[0]);
  const size = data?.length ?? new TextEncoder().encode(text).length;
  return html`
    <div class="bar">
      <div class="forms" role="group" aria-label=${what + ' as'}>
        ${forms.map((name) => html`<button type="button" aria-pressed=${name === form}
          onClick=${() => setForm(name)}>${name}</button>`)}
        <span class="muted small">${bytes(size)}</span>
      </div>
      ${children}
    </div>
    ${form === 'Image' ? html`<${Picture} text=${text} what=${what} />` : html`
      <pre tabindex="0" data-form=${form}>${
        form === 'JSON' ? html`<${Colours} json=${pretty} columnTo=${columnTo} />`
          : form === 'Text' ? text : hex(data ?? new TextEncoder().encode(text))}</pre>`}
    ${form === 'Hex' && size > hexLimit && html`<p class="muted small">Showing the first ${bytes(hexLimit)}.</p>`}`;
}

// colourful is the longest document, in characters, whose parts have colours:
// each costs an element.
const colourful = 64 << 10;

function Colours({json, columnTo}) {
  if (json.length > colourful) return json;
  return withPaths(jsonTokens(json)).map(([kind, text, path]) => {
    if (!kind) return text;
    if (!path || !columnTo) return html`<span class=${'json ' + kind}>${text}</span>`;
    return html`<a class=${'json ' + kind} href=${columnTo(path)} title="Show or hide as a column">${text}</a>`;
  });
}

// beginnings are those of the images that every browser knows: PNG, JPEG, GIF, WebP.
const beginnings = [/^\x89PNG\r\n\x1a\n/, /^\xff\xd8\xff/, /^GIF8[79]a/, /^RIFF[^]{4}WEBP/];

const isImage = (data) => beginnings.some((begin) => begin.test(String.fromCharCode(...data.subarray(0, 12))));

// widest bounds a picture, in pixels each way.
const widest = 2000;

// Picture draws the image: the page's policy lets no image be loaded from anywhere but
// the node, and that knows nothing of this one.
function Picture({text, what}) {
  const canvas = useRef();
  const [size, setSize] = useState('');
  useEffect(() => {
    let gone = false;
    const draw = (image) => {
      if (gone) return;
      const scale = Math.min(1, widest / Math.max(image.width, image.height));
      const [width, height] = [image.width, image.height].map((n) => Math.max(1, Math.round(n * scale)));
      Object.assign(canvas.current, {width, height});
      canvas.current.getContext('2d').drawImage(image, 0, 0, width, height);
      setSize(`${image.width} × ${image.height}`);
      image.close();
    };
    const damaged = () => gone || setSize('The image is damaged and cannot be displayed.');
    createImageBitmap(new Blob([fromBase64(text)])).then(draw, damaged);
    return () => { gone = true; };
  }, [text]);
  return html`
    <canvas ref=${canvas} class="picture" role="img" aria-label=${what + ' as an image'}></canvas>
    <p class="muted small" data-picture>${size}</p>`;
}

// previewLength is the characters of a text that a line shows.
const previewLength = 300;

// aheadOf is how many characters are shown before what was searched for.
const aheadOf = 15;

// Short is a key or value on one line. Bytes that are no text are so marked. sought is a
// text that is searched for: if it is far behind, the line begins shortly before it.
export function Short({text, encoding, none, sought}) {
  if (text === null || text === undefined) return html`<span class="muted">${none}</span>`;
  if (encoding === 'base64') {
    const data = fromBase64(text);
    const digits = [...data.subarray(0, 32)].map((b) => b.toString(16).padStart(2, '0')).join(' ');
    return html`<span class="badge">${bytes(data.length)}</span> <code>${digits}${data.length > 32 && ' …'}</code>`;
  }
  if (text === '') return html`<span class="muted">empty</span>`;
  const at = sought ? text.toLowerCase().indexOf(sought.toLowerCase()) : -1;
  const from = at > 2 * aheadOf ? at - aheadOf : 0;
  const part = (begin, end = text.length) => text.slice(begin, Math.min(end, from + previewLength));
  return html`<code>${from > 0 && '…'}${at < 0 ? part(0) : html`${part(from, at)}<mark>${
    part(at, at + sought.length)}</mark>${part(at + sought.length)}`}${
    text.length > from + previewLength && '…'}</code>`;
}
