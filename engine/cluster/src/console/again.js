/** Does something at once, and `pause` milliseconds after each end, until the reader leaves. */
export async function again(leaving, pause, work) {
  while (!leaving.aborted) {
    await work();
    await new Promise((done) => setTimeout(done, pause));
  }
}
