// The button that pauses or resumes a queue or a schedule.
import {useEffect, useState} from 'preact/hooks';
import {html} from './html.js';
import {GuardedButton} from './permissions.js';

const doubleClickMs = 500;

// PauseButton ignores clicks just after its label has changed, because a double click would undo its own effect.
// paused is undefined until it is known.
export function PauseButton(/** @type {{paused?: boolean, onClick: () => void}} */ {paused, onClick, ...button}) {
  const [settled, setSettled] = useState(paused);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(paused), settled === undefined ? 0 : doubleClickMs);
    return () => clearTimeout(timer);
  }, [paused]);
  const changed = settled !== undefined && settled !== paused;
  return html`<${GuardedButton} ...${button} aria-disabled=${changed} onClick=${() => changed || onClick()}>${
    paused ? 'Resume' : 'Pause'}<//>`;
}
