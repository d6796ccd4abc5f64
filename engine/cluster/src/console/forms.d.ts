/** Returns a form for an operation of the OpenAPI document. A read without parameters runs at once if it `isOpen`. */
export function form(
  api: object,
  route: { method: string; path: string; operation: object },
  signal: AbortSignal,
  isOpen: boolean,
  pathValues: Record<string, string | undefined>,
): HTMLElement;
