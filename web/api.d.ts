// The types of the HTTP API, for the pages. `npm run lint` generates openapi.d.ts from docs/openapi.json.
// They are global, because the rep's service worker fetches each module that a page imports, also in a comment.

import type { components, paths } from "./openapi.js";

type Method = "get" | "put" | "post" | "patch" | "delete";
type Entry = { [P in keyof paths]: { [M in Method]: [`${Uppercase<M>} ${P}`, paths[P][M]] }[Method] }[keyof paths];
type Operations = { [E in Entry as E[1] extends undefined ? never : E[0]]: NonNullable<E[1]> };
type Json<Message, Otherwise> = Message extends { content: { "application/json": infer T } } ? T : Otherwise;
type Success<Responses> = Responses[keyof Responses & (200 | 201 | 204)];
type Given<T> = [T] extends [undefined] ? unknown : NonNullable<T>;
/** A query leaves out empty values. */
type Query<T> = { [K in keyof T]: undefined extends T[K] ? T[K] | "" | null : T[K] };
type Closed<T> = keyof T extends never ? Record<string, never> : T;
type Body<T> = T extends { content: { "application/json": infer J } } ? { json: J } : T extends undefined ? { json?: never } : { body: BodyInit };

declare global {
  namespace Api {
    type Schemas = components["schemas"];
    /** Such as `GET /v1/visits/{id}`. */
    type Route = keyof Operations;
    /** The values of the path and of the query. */
    type Params<R extends Route> = Closed<Given<Operations[R]["parameters"]["path"]> & Query<Given<Operations[R]["parameters"]["query"]>>>;
    type Answer<R extends Route> = Json<Success<Operations[R]["responses"]>, null>;
    type ListRoute = { [R in Route]: "next" extends keyof Answer<R> ? R : never }[Route];
    /** What follows the route in a call. Only what the route does not need may be left out. */
    type Args<R extends Route, Options, Sent = Body<Operations[R]["requestBody"]>> = {} extends Sent
      ? {} extends Params<R>
        ? [params?: Params<R>, options?: Options & Sent]
        : [params: Params<R>, options?: Options & Sent]
      : [params: Params<R>, options: Options & Sent];
    /** For an answer that leaves out empty fields, although its schema allows `null`. */
    type WithoutNull<T> = { [K in keyof T]: WithoutNull<Exclude<T[K], null>> };
    /** `T`, where the fields `K` may be absent. */
    type Lacking<T, K extends keyof T> = Omit<T, K> & Partial<Pick<T, K>>;
    /** `T`, where only the fields `K` are certain. */
    type AtLeast<T, K extends keyof T> = Pick<T, K> & Partial<T>;
  }
}
