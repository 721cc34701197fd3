// Hooks that track the state of API requests: useLoad for reads, useAction for changes.
import {useEffect, useState} from 'preact/hooks';
import {isLoginPending} from '../api/session.js';

// retryMs is the longest delay before a retry after a retryable error.
const retryMs = 2000;

// deniedRetryMs is the delay after a denial. The permission may have been granted meanwhile.
const deniedRetryMs = 30_000;

// useLoad calls load(signal) when deps change, and then every interval ms (a number, or a function of the data)
// while the tab is visible. Retryable errors are retried even without an interval. It returns {data, error,
// loading, reload}. data is the last result and survives errors, so a component whose subject changes needs a key
// to avoid showing the previous subject's data.
export function useLoad(/** @type {(signal: AbortSignal) => Promise<any>} */ load, /** @type {unknown[]} */ deps,
  /** @type {number | ((data: any) => number)} */ interval = 0) {
  const delayFor = (/** @type {unknown} */ data) => (typeof interval === 'function' ? interval(data) : interval);
  const [state, setState] = useState(/** @type {{data?: any, error?: any, loading: boolean}} */ ({loading: true}));
  const [reloads, setReloads] = useState(0);
  useEffect(() => {
    const stop = new AbortController();
    let timer = 0;
    const run = async () => {
      let next = delayFor(undefined);
      try {
        const data = await load(stop.signal);
        next = delayFor(data);
        if (!stop.signal.aborted) setState({data, error: undefined, loading: false});
      } catch (/** @type {any} */ error) {
        if (error.retryable) next = Math.min(next || retryMs, retryMs);
        if (error.code === 'forbidden') next = deniedRetryMs;
        if (!stop.signal.aborted) setState(({data}) => ({data, error, loading: false}));
      }
      if (next && !stop.signal.aborted) timer = setTimeout(tick, next);
    };
    const tick = () => {
      if (document.hidden || isLoginPending()) timer = setTimeout(tick, retryMs);
      else run();
    };
    setState((s) => ({...s, loading: true}));
    run();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [...deps, reloads]);
  return {...state, reload: () => setReloads((n) => n + 1)};
}

// useAction returns {act, busy, error, clear}. act(fn) runs fn unless one is in flight, and resolves to its result,
// or to undefined if it failed. The error stays until the next act or clear.
export function useAction() {
  const [state, setState] = useState(/** @type {{busy: boolean, error?: any}} */ ({busy: false}));
  /** @type {<T>(fn: () => T | Promise<T>) => Promise<T | undefined>} */
  const act = async (fn) => {
    if (state.busy) return undefined;
    setState({busy: true, error: undefined});
    try {
      const result = await fn();
      setState({busy: false, error: undefined});
      return result;
    } catch (error) {
      setState({busy: false, error});
      return undefined;
    }
  };
  return {...state, act, clear: () => setState({busy: false, error: undefined})};
}
