//! Values with which a simulator replaces the defaults of services.

use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    sync::Arc,
};

/// Values that replace a service's built-in defaults in a test, at most one of each type. Empty in production.
#[derive(Clone, Default)]
pub struct Overrides(BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>);

impl Overrides {
    /// Adds a value, in place of an earlier one of its type.
    #[must_use]
    pub fn with<T: Any + Send + Sync>(mut self, value: T) -> Overrides {
        self.0.insert(TypeId::of::<T>(), Arc::new(value));
        self
    }

    /// Returns the value of this type, if any.
    pub fn get<T: Any + Copy>(&self) -> Option<T> {
        self.0.get(&TypeId::of::<T>())?.downcast_ref().copied()
    }
}
