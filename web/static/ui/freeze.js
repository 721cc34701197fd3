// Lists that hold still while somebody aims at them.
import {useRef, useState} from 'preact/hooks';

// afterTouch is how long in ms a list holds still after a finger has left it.
const afterTouch = 1000;

// useStill answers {shown, held, aimed, renew}: shown is latest, but what it was before
// while the pointer is on the element that gets the handlers aimed, or hold is true;
// renew shows the latest all the same. Nobody aims at an empty list.
export function useStill(latest, hold = false) {
  const [on, setOn] = useState(false);
  const [, setTurn] = useState(0);
  const kept = useRef(latest);
  const held = hold || on && (kept.current.records ?? kept.current).length > 0;
  if (!held) kept.current = latest;
  const timer = useRef();
  const aim = (now) => {
    clearTimeout(timer.current);
    setOn(now);
  };
  const aimed = {
    onPointerEnter: () => aim(true),
    onPointerLeave: ({pointerType}) => { // a finger leaves before its tap counts
      if (pointerType === 'touch') timer.current = setTimeout(() => setOn(false), afterTouch);
      else aim(false);
    },
  };
  const renew = () => { kept.current = latest; setTurn((n) => n + 1); };
  return {shown: kept.current, held, aimed, renew};
}
