"""Scripts that adapt ExDoc to the sandbox and to token URLs. They are part of every page.

None of them can renew a token. Only a top-level navigation with the session does that.
"""

from __future__ import annotations

# In the sandbox, this header of ExDoc's page requests would need a CORS preflight for each URL.
_IN_PLACE_NAVIGATION = (
    "{const get=fetch;window.fetch=(url,init)=>get(url,"
    'init?.headers?.["X-Requested-With"]=="swup"?{...init,headers:{}}:init)}'
)

# The version menu tests whether the other version has this page, which fails with an expired token.
# Reporting success makes it navigate to that page, and the navigation gets a new token.
_VERSION_MENU = (
    "{const get=fetch;window.fetch=(url,init)=>!init&&/\\.html(#|$)/.test(url)&&"
    'window.versionNodes?.some(node=>String(url).includes(node.url+"/"))?'
    "get(url).catch(()=>new Response):get(url,init)}"
)

# ExDoc links the badge to a Livebook site, with the page's URL and thus its token as a parameter.
# It does so again after each navigation and each change of its settings.
_NOTEBOOK_DOWNLOAD = (
    "new MutationObserver(changes=>changes.forEach(({target})=>{"
    'const url=location.pathname.replace(/(\\.html)?$/,".livemd");'
    'if(target.matches(".livebook-badge")&&target.getAttribute("href")!=url){'
    'target.href=url;target.textContent="Download notebook"}'
    '})).observe(document,{subtree:true,attributeFilter:["href"]})'
)

_PUBLIC = f"<script>{_IN_PLACE_NAVIGATION}</script>".encode()
_PRIVATE = f"<script>{_IN_PLACE_NAVIGATION}{_VERSION_MENU}{_NOTEBOOK_DOWNLOAD}</script>".encode()


def script(*, private: bool) -> bytes:
    """Return the script element. A `private` page can have a token in its URL."""
    return _PRIVATE if private else _PUBLIC
