// The template tag that creates preact elements. Interpolated values are always text, never markup, so a record
// cannot inject HTML.
import htm from 'htm';
import {h} from 'preact';

export const html = htm.bind(h);
