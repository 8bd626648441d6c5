"""A replacement for the browser's storage in sandboxed pages.

Accessing `localStorage` in a sandbox throws, which stops ExDoc's scripts. The shim runs before them
and stores values in the tab's `window.name`, so that a theme or an open menu survives navigation. A
page that the tab visits later may be able to read that name. For private documentation, only short
values are therefore saved: ExDoc also stores its search index, which contains the text. Each
package has its own values.
"""

from __future__ import annotations

import hashlib
from functools import lru_cache

import msgspec

THEMES = ("light", "dark")
SETTINGS = "ex_doc:settings"
"""The key under which ExDoc stores its reader's settings."""
NAME_LENGTH_MAX = 65536
PRIVATE_ENTRY_LENGTH_MAX = 256

_SCRIPT = (
    "<script>(()=>{try{localStorage;return}catch{}"
    "const mark=%s,kept=[new Map(%s),new Map()];"
    'const was=String(window.name);if(was.startsWith("hexhub "))window.name="";'
    "if(was.startsWith(mark))try{JSON.parse(was.slice(mark.length)).forEach((all,at)=>"
    "all.forEach(([name,value])=>kept[at].set(String(name),String(value))))}catch{}"
    "const save=()=>{const text=mark+JSON.stringify(kept.map(each=>"
    "[...each].filter(([name,value])=>name.length+value.length<=%d)));"
    "if(text.length<%d)window.name=text};"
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


def script(base: str, theme: str, *, private: bool) -> bytes:
    """Return the script that replaces `localStorage` in sandboxed pages under `base`.

    It is initialized with the hub's color theme.
    """
    return _script(base, theme if theme in THEMES else "", private)


@lru_cache(256)
def _script(base: str, theme: str, private: bool) -> bytes:
    first: list[tuple[str, str]] = []
    if theme:
        settings = msgspec.json.encode({"theme": theme, "tooltips": True}).decode()
        first = [(SETTINGS, settings), ("night-mode", "true" if theme == "dark" else "false")]
    mark = _quoted(f"hexhub {hashlib.sha256(base.encode()).hexdigest()[:16]} ")
    entry_max = PRIVATE_ENTRY_LENGTH_MAX if private else NAME_LENGTH_MAX
    return (_SCRIPT % (mark, _quoted(first), entry_max, NAME_LENGTH_MAX)).encode()


def _quoted(value: object) -> str:
    """A value as JavaScript that cannot end the script element."""
    return msgspec.json.encode(value).decode().replace("<", "\\u003c")
