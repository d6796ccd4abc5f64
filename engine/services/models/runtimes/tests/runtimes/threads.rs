//! The threads of rten.

use holdfast_runtimes::is_on_own_thread;
use rten::ThreadPool;

#[test]
fn is_on_own_thread_is_true_only_on_pool_threads() {
    assert!(ThreadPool::with_num_threads(1).run(is_on_own_thread));
    assert!(!is_on_own_thread());
}
