// The only way to the daemon. Paths, bodies and answers are typed by the OpenAPI document.

import createClient from "openapi-fetch";
import type { paths } from "./schema";

// Unlike a cookie, local storage is not shared with other ports of this host.
const TOKEN = "token";

/** The daemon does not know this browser, or was restarted. */
export class LoggedOut extends Error {}

/** Every failure is thrown, with a sentence for people. Pass requests to `answer`. */
export const api = createClient<paths>();

api.use({
  onRequest({ request }) {
    request.headers.set("Authorization", `Bearer ${localStorage.getItem(TOKEN) ?? ""}`);
  },
  async onResponse({ response }) {
    if (response.ok) return;
    const { error } = await response.json();
    throw response.status === 401 ? new LoggedOut(error.message) : new Error(error.message);
  },
  onError: () =>
    new Error("the daemon does not answer: run `pocketmesh daemon`, then `pocketmesh open`"),
});

/** The body of a successful answer. */
export async function answer<T>(request: Promise<{ data?: T }>): Promise<T> {
  return (await request).data as T;
}

/** The options of a request whose path names a job. */
export const ofJob = (id: string) => ({ params: { path: { id } } });

/** If the page was opened by a login link, trades its code for a token. */
export async function logIn() {
  const code = /^#login=(.+)/.exec(location.hash)?.[1];
  if (!code) return;
  history.replaceState(null, "", "/");
  const { token } = await answer(api.POST("/v1/login", { body: { code } }));
  localStorage.setItem(TOKEN, token);
}

/** The options of a request whose body is a file. The browser streams it from the disk. */
export const rawBody = (file: File) => ({
  headers: { "Content-Type": "application/octet-stream" },
  body: "",
  bodySerializer: () => file,
});

/** Stores a file in the daemon. It stays on this device until a job needs it. */
export const upload = (file: File) => answer(api.POST("/v1/blobs", rawBody(file)));
