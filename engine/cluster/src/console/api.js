// Requests to the node that has served this page.

const KEPT = "holdfast-key";

export const key = () => sessionStorage.getItem(KEPT) ?? "";
export const useKey = (text) => sessionStorage.setItem(KEPT, text.trim());

/** A query of names and values. Nodes read `+` as a plus sign, so a space must not become one. */
export const query = (pairs) => new URLSearchParams(pairs).toString().replaceAll("+", "%20");

/** Asks the node. Throws an Error with its reason where it refuses. */
export async function ask(target, options = {}) {
  const headers = new Headers(options.headers);
  if (key()) headers.set("Authorization", `Bearer ${key()}`);
  const answer = await fetch(target, { ...options, headers }).catch((error) => {
    throw error.name === "AbortError" ? error : new Error("The node is not responding.");
  });
  if (answer.ok) return answer;
  if (answer.status === 401 && !key()) throw new Error("An API key is required: enter one at the top of the page.");
  const problem = await answer.json().catch(() => ({}));
  const reason = [problem.title, problem.detail].filter(Boolean).join(": ");
  throw new Error(reason || `The node responded with status ${answer.status}`);
}

export const read = async (target, options) => (await ask(target, options)).json();
