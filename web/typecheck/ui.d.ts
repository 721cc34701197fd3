// The console's own types that several scripts share.
import type {ComponentChildren} from 'preact';
import type {Dispatch, StateUpdater} from 'preact/hooks';

declare module 'preact/hooks' {
  // A ref without an initial value is set by a render or an effect before it is read.
  function useRef<T>(): UI.Ref<T>;
}

declare global {
  // The events of api/session.js.
  interface WindowEventMap { login: CustomEvent<UI.Prompt | null> }

  namespace UI {
    type Children = ComponentChildren;
    type State<T> = [T, Dispatch<StateUpdater<T>>];
    interface Ref<T> { current: T }
    type ElementEvent = Event & { target: HTMLElement };
    interface InputEvent { target: HTMLInputElement }
    // Dialog is the props of a dialog.
    interface Dialog { close: () => void }
    // Command is an entry of "Copy as curl".
    type Command = [description: string, command: string];

    // Query is the parameters in the page's URL, and Params those of a request or a link.
    type Query = Record<string, string>;
    type Params = Record<string, string | number | boolean | undefined>;
    // Target has the values for a path's placeholders, and the query.
    interface Target { vars?: Record<string, string | number>; query?: Params }
    interface RequestOptions extends Target {
      body?: unknown; type?: string; headers?: Record<string, string>; signal?: AbortSignal; quiet?: boolean;
      timeout?: number; parse?: (text: string) => any;
    }
    // Problem is an error as Notice shows it. reads is true if the request was read-only.
    interface Problem extends API.Problem { reads?: boolean; message?: string }

    // Prompt is the reason for showing the login page.
    interface Prompt { code?: string; principal?: string; problem?: Error }
    type Identity = API.Login | undefined;
    type Permission = [operation: string, resourceType: string, name: string] | 'admin';

    // Link returns the current URL with other parameters.
    type Link = (change: Params) => string;
    // RecordsView is the props of the views of the Records tab. partition is a number or 'all'.
    interface RecordsView { topic: API.Topic; partition: string; query: Query; to: Link; version: number }
    type TailState = 'connecting' | 'live' | 'waiting' | 'stopped' | 'failed' | 'closed';
    // LagRates are in records per second, over the last minute. idleSeconds is the longest time for which a consumer
    // has had lag without a commit.
    interface LagRates { commitRate: number; catchUpRate: number; idleSeconds: number; idleMember?: string }
  }
}
