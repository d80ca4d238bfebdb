//! Lets each crate of the service keep its own state, and add its own methods to the service of a request.
//!
//! A subject wraps the service of the one that it builds on, and dereferences to it. So it can call what is below it, and
//! nothing else. All wrappers are as cheap to make and to clone as a [`Service`](crate::Service).

use std::any::{Any, TypeId, type_name};

/// The state of each subject, by its type. Only the subject's crate can read the fields of that type.
#[derive(Debug, Default)]
pub struct States(Vec<(TypeId, Box<dyn Any + Send + Sync>)>);

impl States {
    pub fn insert<T: Any + Send + Sync>(&mut self, state: T) {
        assert!(self.find::<T>().is_none(), "{} is inserted twice", type_name::<T>());
        self.0.push((TypeId::of::<T>(), Box::new(state)));
    }

    #[inline]
    pub(crate) fn get<T: Any>(&self) -> &T {
        let Some(state) = self.find() else { unreachable!("the service was opened without {}", type_name::<T>()) };
        state
    }

    #[inline]
    fn find<T: Any>(&self) -> Option<&T> {
        let (_, state) = self.0.iter().find(|(id, _)| *id == TypeId::of::<T>())?;
        state.downcast_ref()
    }
}

/// Defines the service of a subject: `subject! { pub struct Name(Below), state State }`. The state is optional.
#[macro_export]
macro_rules! subject {
    ($(#[$doc:meta])* $visibility:vis struct $name:ident($below:ty) $(, state $state:ty)?) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        $visibility struct $name($below);

        #[allow(dead_code, reason = "not every subject needs each of these")]
        impl $name {
            /// Returns this subject's service for the same request.
            #[inline]
            $visibility fn of(service: &$crate::Service) -> Self {
                Self::from(service.clone())
            }

            /// Returns the service for work that the node does after it has checked and charged the client.
            $visibility fn as_node(&self) -> Self {
                Self(self.0.as_node())
            }

            /// Returns the service for a request that this node answers as if the client had sent it here.
            $visibility fn into_entry_node(self) -> Self {
                Self(self.0.into_entry_node())
            }

            $(
                #[inline]
                pub(crate) fn state(&self) -> &$state {
                    self.state_of()
                }
            )?
        }

        impl From<$crate::Service> for $name {
            #[inline]
            fn from(service: $crate::Service) -> Self {
                Self(service.into())
            }
        }

        impl std::ops::Deref for $name {
            type Target = $below;

            #[inline]
            fn deref(&self) -> &$below {
                &self.0
            }
        }
    };
}
