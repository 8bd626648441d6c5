"""Incremental backups in an S3 bucket or a directory. The keys below the destination are:

    blobs/abc/abc…                  objects, table chunks and pages, by SHA-256
    blobs/abc/abc….N                generation N of a blob whose earlier keys are in tombstones
    tombstones/ID                   keys that a pruner may still delete (see inventory.py)
    intents/hexhub-TIME.json        the pages of a manifest that may still arrive (see prune.py)
    manifests/hexhub-TIME.json      one per backup, written after everything that it references
    .hexhub-backup/                 ownership markers
    blobs/ID.part                   in a directory, a file that is being written
    latest-manifest                 in a directory, the name of the newest manifest

A manifest lists pages. A page lists table chunks and the objects that their rows reference. A
changed row therefore costs one chunk, one page and the manifest.

Later formats must keep the manifests' names and `format` field, so that this release finds them
and stops pruning.

A writer confirms its ownership markers and its two-minute lease before the manifest and before each
batch of deletions. Pruning holds the same lease. Tombstones and intents require strongly consistent
listings. The tombstone of an interrupted batch stays, and takes about 5 KB.

To avoid a request per stored object, a node caches the bucket's listing for 23 hours, and only
while no other member has held the lease.
"""
