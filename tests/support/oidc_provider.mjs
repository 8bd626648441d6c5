// The npm package oidc-provider on loopback, as a company's provider: node oidc_provider.mjs PORT REDIRECT_URI...
// Whoever signs in is who they say; any password will do.
// In its working directory a file left-NAME says that somebody has left, and groups-NAME has a list of groups.
// What it would send the hub when somebody signs out, it writes to the file logout there: it connects to nobody.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import Provider from "oidc-provider";

const [port, ...redirectUris] = process.argv.slice(2);
const groupsOf = (id) => existsSync(`groups-${id}`) ? JSON.parse(readFileSync(`groups-${id}`, "utf8")) : [];
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [
    {
      client_id: "hub",
      client_secret: "a secret: with + and %",
      redirect_uris: redirectUris,
      grant_types: ["authorization_code", "refresh_token"],
      backchannel_logout_uri: "https://hub.acme.example/login/sso/logout",
      backchannel_logout_session_required: true,
    },
  ],
  features: { backchannelLogout: { enabled: true } },
  fetch: async (url, { body }) => {
    writeFileSync("logout", String(body));
    return new Response(null, { status: 200 });
  },
  claims: {
    openid: ["sub", "groups"],
    profile: ["preferred_username", "name"],
    email: ["email", "email_verified"],
  },
  cookies: { keys: ["a key for cookies of tests"] },
  // With a file named strict, a refresh token needs offline_access and prompt=consent, as the standard says.
  issueRefreshToken: (context, client, code) => !existsSync("strict") || code.scopes.has("offline_access"),
  findAccount: (context, id) => existsSync(`left-${id}`) ? undefined : ({
    accountId: id,
    claims: () => ({
      sub: id,
      preferred_username: id,
      name: `${id} of Acme`,
      email: `${id}@acme.example`,
      email_verified: true,
      groups: groupsOf(id),
    }),
  }),
});
provider.listen(Number(port), "127.0.0.1", () => console.log("ready"));
