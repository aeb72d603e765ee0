// The types of console/dom.js, which the portal serves beside these files.
export type Content = Node | string | number | false | null | undefined | Content[];
export type Column<Row> = [heading: string, content: (row: Row) => Content, className?: string];

export function element(id: string): HTMLElement;
export function fill<Parent extends Element>(parent: Parent, ...children: Content[]): Parent;
export function make<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag, properties?: Record<string, unknown>, ...children: Content[]): HTMLElementTagNameMap[Tag];
export function div(className: string, ...children: Content[]): HTMLDivElement;
export function small(...children: Content[]): HTMLElement;
export function section(heading: string | null, ...children: Content[]): HTMLElement;
export function table<Row>(id: string | undefined, rows: Row[], columns: Column<Row>[], empty?: Content): HTMLElement;
export function record(pairs: [name: string, content: Content][]): HTMLDListElement;
export function snippet(text: string): HTMLDivElement;
