/// Selects the local nodes that run a request. A host with several addresses runs one node per address (BEP 45), and
/// other hosts see them as unrelated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Via {
    /// The node with this index in [`Settings::nodes`](crate::Settings::nodes).
    Node(usize),
    /// A node that gets responses, chosen at random each time. The stored data is the same through any node (BEP 45,
    /// "Other write operations").
    Any,
    /// Every node in turn, with a delay in between so that no remote node gets the same request from all of them at
    /// once. Each starts from the contacts that the previous one found, and obtains its own tokens (BEP 45, "Multi
    /// addresses announce_peer"). The results are combined into one outcome. Limited to 256 nodes.
    Each,
}
