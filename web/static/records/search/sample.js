// The sample of a topic's records from which the search field learns field names.
import {createContext} from 'preact';
import {useContext, useMemo, useRef, useState} from 'preact/hooks';
import {getDecoded} from '../../api/decoded.js';
import {requirePermission} from '../../ui/permissions.js';
import {fieldsOf} from './completion.js';
import {layoutOf} from './fieldsearch.js';
import {fieldSearchOf} from './query.js';

/** @typedef {import('./fieldsearch.js').SampleRecord} SampleRecord */

// newest is the number of records that are fetched, and maxShown the number taken from the table.
const newest = 20;
const maxShown = 100;

// ShownRecords holds a ref to the records that the table showed last, the open ones first. A pasted field
// usually comes from one of them.
export const ShownRecords = createContext({current: /** @type {SampleRecord[]} */ ([])});

// useSample returns the sample's fields for completion, and its layout if the input is a field search. The
// newest records are fetched on the first call of load, which resolves to the complete layout.
export function useSample(/** @type {string} */ topic, /** @type {string} */ input) {
  const shown = useContext(ShownRecords);
  const [fetched, setFetched] = useState(/** @type {SampleRecord[]} */ ([]));
  const request = useRef(/** @type {Promise<SampleRecord[]> | undefined} */ (undefined));
  const layoutWith = (/** @type {SampleRecord[]} */ records) =>
    layoutOf([...shown.current.slice(0, maxShown), ...records]);
  const load = async () => {
    const records = await (request.current ??= fetchNewest(topic));
    setFetched(records);
    return layoutWith(records);
  };
  const fields = useMemo(() => fieldsOf(fetched), [fetched]);
  const layout = useMemo(() => (fieldSearchOf(input) ? layoutWith(fetched) : layoutOf([])), [fetched, input]);
  return {fields, layout, load};
}

/** @returns {Promise<SampleRecord[]>} No records if the topic cannot be read: the search itself reports why. */
async function fetchNewest(/** @type {string} */ topic) {
  const options = {vars: {topic}, query: {order: 'newest', limit: newest}, quiet: true};
  try {
    await requirePermission(['Read', 'Topic', topic], {unlessOpen: true});
    return (await getDecoded('/v1/topics/{topic}/records', options)).records;
  } catch {
    return [];
  }
}
