// A company's provider for the tests: `oidc-provider` with a login page that asks only for an account's id.
// Each first part of a path is an issuer. `PUT /ISSUER` changes its state; see `Company` in test_company.py.

import { createSign, generateKeyPairSync, randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import Provider from "oidc-provider";
import { createMemoryAdapter } from "oidc-provider/lib/adapters/memory_adapter.js";

const issuers = new Map();
const refused = new Set();
const newKey = () => generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;

/** Gives the issuer a new key. Its sessions and tokens stay. */
function start(name, state) {
  state.key = newKey();
  state.provider = new Provider(`http://localhost:${server.address().port}/${name}`, {
    adapter: (state.adapter ??= createMemoryAdapter()),
    clients: [{ client_id: "rebound", client_secret: "secret", redirect_uris: state.redirects, grant_types: ["authorization_code", "refresh_token"] }],
    jwks: { keys: [{ ...state.key.export({ format: "jwk" }), kid: randomUUID() }] },
    claims: { email: ["email"], groups: ["groups", "hasgroups", "realm_access"] },
    cookies: { keys: ["test"] },
    features: { devInteractions: { enabled: false } },
    interactions: { url: () => `/${name}/login` },
    findAccount: (_, sub) => state.accounts[sub] && { accountId: sub, claims: () => ({ sub, ...state.accounts[sub] }) },
    pkce: { required: () => true },
    renderError: (context, answer, error) => console.error((context.body = answer), error),
    rotateRefreshToken: true,
  });
  state.provider.use(async (context, next) => {
    await next();
    // LemonLDAP::NG refuses a leaver's token only once.
    const token = context.oidc?.params?.refresh_token;
    if (token && context.body?.error === "invalid_grant") {
      if (refused.has(token)) context.body = { error: "invalid_request" };
      refused.add(token);
    }
    if (!context.body?.id_token) return;
    // Some providers send an ID token with a refresh only if it names the scopes, and some never.
    const { grant_type, scope } = context.oidc.params;
    if (grant_type === "refresh_token" && (!scope || state.noIdToken)) return void delete context.body.id_token;
    const { signer, copy, ...claims } = state.forgery ?? {};
    const [head, body] = (state.lastToken = context.body.id_token).split(".");
    const signed = `${head}.${Buffer.from(JSON.stringify({ ...JSON.parse(Buffer.from(body, "base64url")), ...claims })).toString("base64url")}`;
    if (state.forgery) context.body.id_token = issuers.get(copy)?.lastToken ?? `${signed}.${createSign("SHA256").update(signed).sign(issuers.get(signer ?? name).key, "base64url")}`;
  });
}

async function logIn({ provider }, request, response, account) {
  const { prompt, params, session } = await provider.interactionDetails(request, response);
  if (prompt.name === "login" && account) return provider.interactionFinished(request, response, { login: { accountId: account } });
  if (prompt.name === "login") return response.setHeader("Content-Type", "text/html").end("<form><input name=account aria-label=Account></form>");
  const grant = new provider.Grant({ accountId: session.accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  return provider.interactionFinished(request, response, { consent: { grantId: await grant.save() } });
}

const server = createServer(async (request, response) => {
  const url = new URL(request.url, "http://localhost");
  const [, name, route] = url.pathname.split("/");
  const state = issuers.get(name) ?? {};
  if (request.method === "PUT") {
    const change = await json(request);
    issuers.set(name, Object.assign(state, change));
    if (change.rotate) start(name, state);
    return response.end();
  }
  if (state.down || !state.provider) return response.writeHead(503).end();
  if (route === "login") return logIn(state, request, response, url.searchParams.get("account"));
  Object.assign(request, { originalUrl: request.url, url: request.url.slice(name.length + 1) });
  return state.provider.callback()(request, response);
});
server.listen(0, "127.0.0.1", () => console.log(`port ${server.address().port}`));
