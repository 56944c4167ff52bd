// The one function that the lab uses of the web page's api.js, without logins.

/** @param {string} path */
export async function ask(path) {
  const answer = await fetch(path).catch(() => {
    throw new Error("the server does not answer; is `underpin lab` still running?");
  });
  if (!answer.ok) throw new Error((await answer.text()).trim());
  return answer.json();
}
