"""A replacement for the browser's storage in sandboxed pages.

Accessing `localStorage` in a sandbox throws, which stops ExDoc's scripts. The shim runs before them
and stores values in the tab's `window.name`, so that a theme or an open menu survives navigation.
Another package's pages cannot read the values, because their own shim clears them first.
"""

from __future__ import annotations

from functools import lru_cache

import msgspec

THEMES = ("light", "dark")
SETTINGS = "ex_doc:settings"
"""The key under which ExDoc stores its reader's settings."""

_SCRIPT = (
    "<script>(()=>{try{localStorage;return}catch{}"
    "const mark=%s,kept=[new Map(%s),new Map()];"
    'const was=String(window.name);if(was.startsWith("hexhub "))window.name="";'
    "if(was.startsWith(mark))try{JSON.parse(was.slice(mark.length)).forEach((all,at)=>"
    "all.forEach(([name,value])=>kept[at].set(String(name),String(value))))}catch{}"
    "const save=()=>{const text=mark+JSON.stringify(kept.map(each=>[...each]));"
    "if(text.length<65536)window.name=text};"
    "if(was.startsWith(mark))save();"
    '["localStorage","sessionStorage"].forEach((which,at)=>{const map=kept[at],own={'
    "getItem:name=>map.get(String(name))??null,"
    "setItem:(name,value)=>{map.set(String(name),String(value));save()},"
    "removeItem:name=>{map.delete(String(name));save()},clear:()=>{map.clear();save()},"
    "key:at=>[...map.keys()][at]??null,get length(){return map.size}};"
    "const value=new Proxy(own,{get:(it,name)=>name in it?it[name]:map.get(name),"
    'has:(it,name)=>name in it||map.has(name),set:(it,name,value)=>(typeof name=="string"&&'
    "it.setItem(name,value),true),deleteProperty:(it,name)=>(it.removeItem(name),true),"
    "ownKeys:()=>[...map.keys()],getOwnPropertyDescriptor:(it,name)=>map.has(name)?"
    "{value:map.get(name),enumerable:true,configurable:true,writable:true}:undefined});"
    "Object.defineProperty(window,which,{value,configurable:true})})})()</script>"
)


def script(base: str, theme: str) -> bytes:
    """Return the script that replaces `localStorage` in sandboxed pages under `base`.

    It is initialized with the hub's color theme.
    """
    return _script(base, theme if theme in THEMES else "")


@lru_cache(256)
def _script(base: str, theme: str) -> bytes:
    first: list[tuple[str, str]] = []
    if theme:
        settings = msgspec.json.encode({"theme": theme, "tooltips": True}).decode()
        first = [(SETTINGS, settings), ("night-mode", "true" if theme == "dark" else "false")]
    mark = _quoted(f"hexhub {base} ")
    return (_SCRIPT % (mark, _quoted(first))).encode()


def _quoted(value: object) -> str:
    """A value as JavaScript that cannot end the script element."""
    return msgspec.json.encode(value).decode().replace("<", "\\u003c")
