// Freezes a list while the pointer is on it, so that a refresh does not move the row that the user is about to
// click.
import {useRef, useState} from 'preact/hooks';

// afterTouchMs is how long a list stays frozen after a touch.
const afterTouchMs = 1000;

// useFrozen returns {shown, frozen, hoverHandlers, refresh}. shown follows latest, except while force is true or
// the pointer is on the element that has hoverHandlers. refresh updates it anyway. Hovering does not freeze an
// empty list.
export function useFrozen(/** @type {any} */ latest, force = false) {
  const [hovered, setHovered] = useState(false);
  const [, setRenders] = useState(0);
  const snapshot = useRef(latest);
  const frozen = force || hovered && (snapshot.current.records ?? snapshot.current).length > 0;
  if (!frozen) snapshot.current = latest;
  const timer = useRef(0);
  const hover = (/** @type {boolean} */ now) => {
    clearTimeout(timer.current);
    setHovered(now);
  };
  const hoverHandlers = {
    onPointerEnter: () => hover(true),
    onPointerLeave: (/** @type {PointerEvent} */ {pointerType}) => { // on touch, this fires before the click
      if (pointerType === 'touch') timer.current = setTimeout(() => setHovered(false), afterTouchMs);
      else hover(false);
    },
  };
  const refresh = () => { snapshot.current = latest; setRenders((n) => n + 1); };
  return {shown: snapshot.current, frozen, hoverHandlers, refresh};
}

// useFrozenOrder returns {order, hoverHandlers} for a list of IDs. While it is frozen, IDs that are still in the list
// keep their order, and new ones are appended.
export function useFrozenOrder(/** @type {string[]} */ ids) {
  const {shown, hoverHandlers} = useFrozen(ids), current = new Set(ids);
  const kept = shown.filter((/** @type {string} */ id) => current.has(id));
  return {order: [...new Set([...kept, ...ids])], hoverHandlers};
}
