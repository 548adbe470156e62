"""Intrusive doubly linked lists: members contain their links, so that removal is fast."""

cdef struct Link:
    Link *before
    Link *after
    void *owner                 # the member that contains the link; NULL in a list's head


cdef inline void link_init(Link *link, void *owner) noexcept nogil:
    """Initialize a link that is in no list, or without an owner the head of an empty list."""
    link.before = link
    link.after = link
    link.owner = owner


cdef inline bint link_alone(const Link *link) noexcept nogil:
    """Return whether a link is in no list, or a head's list is empty."""
    return link.after == link


cdef inline void link_append(Link *head, Link *link) noexcept nogil:
    """Append *link* to the list, unless it is in one."""
    if link.after != link:
        return
    link.before = head.before
    link.after = head
    head.before.after = link
    head.before = link


cdef inline void link_remove(Link *link) noexcept nogil:
    """Remove *link* from its list, if it is in one."""
    link.before.after = link.after
    link.after.before = link.before
    link.before = link
    link.after = link
