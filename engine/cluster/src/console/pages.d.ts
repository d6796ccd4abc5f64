/** The services' pages. The node generates `pages.js` from the services that it was built with. */
export const PAGES: { name: string; group: string; title: string }[];
