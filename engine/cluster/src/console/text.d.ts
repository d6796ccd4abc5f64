/** A plain text that is synchronised with Yjs messages. */
export class SharedText {
  constructor(name: string);
  /** Returns the first message of a connection. */
  greeting(): Uint8Array;
  /** Applies a message, and returns the response, if any. */
  hear(message: Uint8Array): Uint8Array | null;
  /** Replaces the text, and returns the update, if any. */
  become(text: string): Uint8Array | null;
  toString(): string;
}
